import t from "tap";
import { bindHandlers } from "../../../../src/api/server/handler.ts";
import { keepClaims } from "../../../../src/features/kubernetes/io/keep-claims.ts";
import { namespaceHandlers } from "../../../../src/features/services/namespace-handlers.ts";
import { serviceKey } from "../../../../src/lib/index.ts";
import { formatAuthor } from "../../../../src/model/state/authority.ts";
import { KubeHarness } from "../harness.ts";
import { claim, deployment, statefulSet } from "./manifests.ts";

const key = serviceKey("default", "db");
const persistentVolumeClaimRetentionPolicy = { whenDeleted: "Delete", whenScaled: "Delete" };
const set = statefulSet("db", { spec: { replicas: 2, persistentVolumeClaimRetentionPolicy } });

/** Sends the dashboard's request, which is that of `skein rm` with an expected version. */
async function removeService(kube: KubeHarness, author = formatAuthor(undefined)): Promise<void> {
  const { deps } = kube;
  const handlers = bindHandlers(namespaceHandlers, {
    ...deps,
    change: deps.submit,
    keepClaims: (...args) => keepClaims(deps, ...args),
  });
  await handlers.removeService.handle({
    params: { namespace: "default", name: "db" },
    query: { queue: "true", version: kube.cluster.state.services.get(key)?.version },
    body: undefined,
    author,
    signal: deps.signal,
  });
  kube.run();
}

async function listClaims(kube: KubeHarness): Promise<string[]> {
  return (await kube.list("PersistentVolumeClaim")).map(({ metadata }) => metadata.name);
}

t.test("rm keeps the claims of a StatefulSet with `whenDeleted: Delete`", async (t) => {
  for (const isStopped of [false, true]) {
    await using kube = await KubeHarness.start();
    await kube.apply(set);
    kube.run();
    if (isStopped) {
      const nowMs = kube.cluster.now;
      kube.cluster.submit({ kind: "steer_service", service: key, action: "stop", nowMs });
      kube.run();
    }
    await removeService(kube);
    t.same(await kube.list("StatefulSet"), []);
    t.same(await listClaims(kube), ["data-db-0", "data-db-1"]);
  }
});

t.test("a deploy token's rm keeps the claims too", async (t) => {
  await using kube = await KubeHarness.start();
  const token = kube.createToken({ role: "deploy", namespaces: ["default"] });
  await kube.tryApply(set, { token });
  kube.run();
  await removeService(kube, formatAuthor(token.split(".")[0]));
  t.same(await listClaims(kube), ["data-db-0", "data-db-1"]);
});

t.test("rm refuses a workload that owns a claim", async (t) => {
  await using kube = await KubeHarness.start();
  const { apiVersion, kind, metadata } = await kube.apply(deployment("db", "data"));
  const ownerReferences = [{ apiVersion, kind, name: "db", uid: metadata.uid }];
  await kube.apply({ ...claim("data"), metadata: { name: "data", ownerReferences } });
  await t.rejects(removeService(kube), { code: "conflict", message: /owns a claim/ });
  t.ok(kube.cluster.state.services.has(key));
});
