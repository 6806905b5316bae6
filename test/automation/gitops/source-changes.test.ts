import t from "tap";
import { createSourceLeader } from "../../../src/automation/gitops/io/source-leader.ts";
import type { CallLeader } from "../../../src/automation/gitops/leader-calls.ts";
import { sourceHandlers } from "../../../src/automation/gitops/source-handlers.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { sourceSpec } from "./controller/world.ts";
import { SyncedCluster } from "./sync/synced-cluster.ts";

const request = {
  params: { namespace: "shop" },
  query: {},
  body: undefined,
  author: "",
  signal: new AbortController().signal,
};

t.test("a change of settings does not undo a suspension during its check", async (t) => {
  await using shop = await SyncedCluster.start();
  shop.kube.sync();
  const checkAccess = async () => {
    shop.putSource({ isSuspended: true });
    shop.kube.sync();
    return { spec: sourceSpec };
  };
  const deps = { ...shop.kube.deps, callLeader: checkAccess as CallLeader };
  const body = { settings: {}, credentials: {} };
  await t.rejects(
    sourceHandlers.putSource.handle({ ...request, body }, deps),
    /Another command has changed/,
  );
  await t.rejects(sourceHandlers.syncSource.handle(request, deps), /is suspended/);
});

t.test("a source keeps its namespace, and takes no credentials to another URL", async (t) => {
  await using shop = await SyncedCluster.start();
  shop.kube.sync();
  const { operations } = await createSourceLeader({
    state: shop.kube.deps.state,
    credentials: { open: () => ({ sshKey: "for the earlier URL" }) },
    paths: { checkouts: shortDirectory(t) },
  } as never);
  // Both are incomplete, so that neither could lead to a connection.
  const change = (settings: object) =>
    operations.checkAccess({ namespace: "shop", settings, credentials: {} }, request);
  await t.rejects(change({ namespace: "blog" }), /cannot move to blog/);
  await t.rejects(change({ url: "git@git.test:other.git" }), /needs a private key/);
});
