// Syncing objects while a read or write fails, or while someone else changes them.

import t from "tap";
import { ApiError } from "../../../../src/api/contract/problem.ts";
import { findObstacles } from "../../../../src/automation/gitops/sync/predecessors.ts";
import { submitLatest } from "../../../../src/automation/gitops/update-source.ts";
import { maxSourceResources } from "../../../../src/model/state/automation/source-inventory.ts";
import type { Document } from "../../../features/kubernetes/harness.ts";
import { claimSpec, config, core, web, withMetadata } from "./manifests.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const forced = (object: Document) =>
  withMetadata(object, { annotations: { "kustomize.toolkit.fluxcd.io/force": "enabled" } });
const noQuorum = () => new ApiError("no_quorum", "There is no quorum.");
const claim = core("PersistentVolumeClaim", "data", { spec: claimSpec });

t.test("a write that fails once does not make a source replace the object", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([forced(config("a", "1"))]);
  const { valueSets } = shop.kube.deps;
  const { write } = valueSets;
  const failOnce = async () => {
    Object.assign(valueSets, { write });
    throw noQuorum();
  };
  Object.assign(valueSets, { write: failOnce });
  const commit = [forced(config("a", "2"))];
  await t.rejects(shop.sync(commit), { code: "no_quorum" });
  t.strictSame(await shop.sync(commit), ["update ConfigMap/a data.value"]);
});

t.test("`force` replaces neither a claim nor its owner", async (t) => {
  await using shop = await SyncedCluster.start();
  const owner = (value: string) => forced({ ...config("owner", value), immutable: true });
  await shop.sync([claim, owner("1")]);
  const changed = forced({ ...claim, spec: { ...claimSpec, accessModes: ["ReadWriteOncePod"] } });
  await t.rejects(shop.sync([changed, owner("1")]), /cannot be changed/);
  const { uid } = (await shop.kube.get("ConfigMap", "owner", "shop")).metadata;
  const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid }];
  await shop.patch(claim.kind, "data", { metadata: { ownerReferences } });
  await t.rejects(shop.sync([claim, owner("2")]), /it owns a claim/);
});

t.test("an object that is being deleted does not count as applied", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([config("a")]);
  await shop.patch("ConfigMap", "a", { metadata: { finalizers: ["shop.test/hold"] } });
  await shop.kube.delete("ConfigMap", "a", "shop");
  await t.rejects(shop.sync([config("a", "2")]), /is being deleted/);
});

t.test("nothing is written or pruned unless the inventory is saved first", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([config("a"), config("old")]);
  const saveInventory = () => Promise.reject(noQuorum());
  for (const commit of [[config("a")], [config("a"), web()]])
    await t.rejects(shop.sync(commit, { saveInventory }), { code: "no_quorum" });
  t.strictSame(shop.objects, ["ConfigMap/a", "ConfigMap/old"]);
});

t.test("an object that a user recreates just before its pruning stays", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([config("a"), config("old")]);
  const saveInventory = async () => {
    await shop.kube.delete("ConfigMap", "old", "shop");
    shop.kube.run();
    await shop.kube.apply(withMetadata(config("old", "manual"), { namespace: "shop" }));
  };
  t.strictSame(await shop.sync([config("a")], { saveInventory }), []);
  t.strictSame(shop.objects, ["ConfigMap/a", "ConfigMap/old"]);
});

t.test("a dry run that fails without a refusal makes nothing an obstacle", async (t) => {
  const dryRun = async (removed: readonly string[]) => {
    if (removed.length === 0) throw noQuorum();
  };
  await t.rejects(findObstacles(["old"], dryRun), { code: "no_quorum" });
});

t.test("a node, too many objects, and a diff of another source's are refused", async (t) => {
  await using shop = await SyncedCluster.start();
  shop.putSource({ allowsCluster: true, url: "https://git.test/other" });
  await t.rejects(shop.sync([core("Node", "n1")]), /no source manages/);
  await t.rejects(shop.sync(Array(maxSourceResources + 1).fill(config("a"))), /the limit is/);
  await new SyncedCluster(shop.kube, "db").sync([config("a")]);
  await t.rejects(shop.sync([config("a")], { isDryRun: true }), /managed by the source db/);
});

t.test(
  "a rejected write of a source's record is an error, and retried only if stale",
  async (t) => {
    for (const [code, expected] of [
      ["stale", 10],
      ["forbidden", 1],
    ] as const) {
      let attempts = 0;
      const submit = async () => {
        attempts += 1;
        return { kind: "rejected", code, message: "Refused." } as const;
      };
      const caller = { author: "", signal: new AbortController().signal };
      const record = { kind: "source", name: "shop" } as const;
      await t.rejects(
        submitLatest({ submit }, caller, () => ({ kind: "remove_automation", record })),
        /Refused/,
      );
      t.equal(attempts, expected);
    }
  },
);
