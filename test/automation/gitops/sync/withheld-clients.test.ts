// Sources whose last commit lists bob, and which release 0.6 has deployed without him.

import t from "tap";
import { parseContent } from "../../../../src/client/backup/backup-format.ts";
import { serviceKey } from "../../../../src/lib/index.ts";
import { findAutomation } from "../../../../src/model/state/automation/records.ts";
import { dropRevocations } from "../../../../src/model/state/legacy/revocations.ts";
import { exposureOf } from "../../../../src/model/state/network/exposure.ts";
import { withSameVersion } from "../../../../src/model/state/objects/edit-objects.ts";
import { recordsOf } from "../../../../src/model/state/objects/stored-object.ts";
import { parseValid } from "../../../compose/parse.ts";
import {
  ann,
  bob,
  compile,
  listDeployed,
  listUsers,
  locked,
  toSecret,
} from "../../../features/services/client-lists.ts";
import { render } from "./compose-project.ts";
import { SyncedCluster } from "./synced-cluster.ts";

type Step = { readonly commit: string; readonly corrects?: "modified" | "all" };

const [written, withheld] = [compile({ basic_auth: [ann, bob] }), compile({ basic_auth: [ann] })];
const revocations = ["shop.test/", "Ingress web"].map((route) => ({
  namespace: "shop",
  route,
  removed: ["digest"],
}));

const formats = {
  Compose: {
    sync: (shop: SyncedCluster, { commit, ...step }: Step, isBy06 = false) => {
      const rendered = { ...render(written, isBy06 ? withheld : written), commit };
      return shop.sync([], { ...step, commit, rendered });
    },
    causeDrift: async ({ kube: { cluster } }: SyncedCluster) => {
      const service = serviceKey("shop", "web");
      cluster.submit({ kind: "scale_service", service, replicas: 2, nowMs: cluster.now });
    },
    listUsers: async ({ kube }: SyncedCluster) => listDeployed(kube.cluster.state),
  },
  Kubernetes: {
    sync: (shop: SyncedCluster, step: Step, isBy06 = false) =>
      shop.sync([locked, isBy06 ? toSecret(ann) : toSecret(ann, bob)], { ...step, chart: "same" }),
    causeDrift: (shop: SyncedCluster) =>
      shop.patch("Secret", "users", { metadata: { labels: { edited: "true" } } }),
    listUsers: ({ kube }: SyncedCluster) => listUsers(kube),
  },
};

for (const [name, format] of Object.entries(formats)) {
  for (const isRaised of [false, true]) {
    const start = async () => {
      const shop = await SyncedCluster.start();
      // With a second source, the first one's status is stored.
      shop.kube.cluster.submit({
        kind: "put_automation",
        record: { kind: "source", name: "other", spec: findSource(shop).spec },
      });
      await format.sync(shop, { commit: "a" }, true);
      const state = { ...shop.kube.cluster.state, revocations };
      shop.kube.cluster.state = isRaised ? dropRevocations(state) : state;
      shop.reloadInventory();
      return shop;
    };
    const when = `${name}, ${isRaised ? "after" : "before"} the raise`;

    t.test(`${when}: no sync of the same commit admits him`, async (t) => {
      await using shop = await start();
      await format.causeDrift(shop);
      for (const corrects of ["modified", "all"] as const) {
        t.strictSame(await format.sync(shop, { commit: "a", corrects }), []);
        t.match(shop.warnings.join(), "is not corrected");
        t.notMatch(shop.warnings.join(), "is granted");
        // As `source resume` does.
        shop.putSource({});
      }
      t.strictSame(await format.listUsers(shop), [ann]);
    });

    t.test(`${when}: the next commit admits him, although his file is unchanged`, async (t) => {
      await using shop = await start();
      await format.sync(shop, { commit: "b" });
      t.strictSame(await format.listUsers(shop), [ann, bob]);
      t.match(shop.warnings.join(), "is granted to the user bob");
      t.equal(findSource(shop).status?.inventory?.withheldRoutes, undefined);
    });
  }
}

function findSource({ kube }: SyncedCluster) {
  const source = findAutomation(kube.cluster.state, "source", "shop");
  if (source === undefined) throw new Error("The source is missing.");
  return source;
}

t.test("the source in a backup of 0.6 takes note of its routes", async (t) => {
  await using shop = await SyncedCluster.start();
  const inventory = { resources: [{ kind: "service", name: "web" }], images: {} };
  const automations = [{ ...findSource(shop), status: { inventory } }];
  const others = [
    { namespace: "blog", route: "blog.test/", removed: ["digest"] },
    { namespace: "shop", route: "gone.test/", removed: [] },
  ];
  const saved = { services: [], automations, revocations: [revocations[0], ...others] };
  const [source] = parseContent(saved, "backup").automations ?? [];
  t.strictSame(source?.status, {
    inventory: { ...inventory, withheldRoutes: [{ namespace: "shop", route: "shop.test/" }] },
  });
});

t.test("the raise drops the records, and the digests of passwords", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([toSecret(ann)]);
  const { state } = shop.kube.cluster;
  const listSecrets = (of: typeof state) => [...recordsOf(of, "values").values()];
  const of06 = listSecrets(state).reduce((next, secret) => {
    const record = { ...secret.record, users: [{ key: "auth", digests: ["digest"] }] };
    return withSameVersion(next, { ...secret, record });
  }, state);
  const raised = dropRevocations({ ...of06, revocations });
  t.equal(raised.revocations, undefined);
  t.strictSame(listSecrets(raised), listSecrets(state));
});

t.test(
  "a port that a deleted route keeps private opens with a commit, not a correction",
  async (t) => {
    await using shop = await SyncedCluster.start();
    const { cluster } = shop.kube;
    shop.kube.cluster.submit({
      kind: "put_automation",
      record: { kind: "source", name: "other", spec: findSource(shop).spec },
    });
    const specs = parseValid(
      "name: shop\nservices: {web: {image: web:1, ports: ['9000:80']}}",
    ).services;
    const formerRoutes = [{ name: "shop.test/", published: 9000, target: 80 }];
    const sync = (commit: string, deployed = specs) =>
      shop.sync([], { commit, corrects: "all", rendered: { ...render(specs, deployed), commit } });
    const isPrivate = () => exposureOf(cluster.state, serviceKey("shop", "web")).ports[0]?.limit;
    await sync(
      "a",
      specs.map((spec) => ({ ...spec, formerRoutes })),
    );
    await formats.Compose.causeDrift(shop);
    await sync("a");
    t.ok(isPrivate());
    await sync("b");
    t.notOk(isPrivate());
  },
);
