import t from "tap";
import {
  identifyNamespace,
  isSameNamespace,
} from "../../../src/features/logs/saved/namespace-identity.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { servicesIn } from "../../../src/model/state/index.ts";
import { serviceSpec } from "../../builders.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { workload } from "../kubernetes/workloads/manifests.ts";

const shop = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };

/** Applies a Deployment, and returns the identity that its containers would get. */
async function deployTo(api: KubeHarness, namespace: string) {
  await api.apply(workload("Deployment", {}, { namespace }));
  const [key] = servicesIn(api.cluster.state, namespace);
  if (key === undefined) throw new Error("The Deployment has no service.");
  return identifyNamespace(api.cluster.state, key);
}

t.test("a Kubernetes namespace outlasts its workloads, but not its deletion", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(shop);
  const identity = await deployTo(api, "shop");
  await api.delete("Deployment", "web", "shop");
  await api.apply(shop);
  t.ok(isSameNamespace(api.cluster.state, identity));

  await api.delete("Namespace", "shop");
  api.run();
  await api.apply(shop);
  await deployTo(api, "shop");
  t.notOk(isSameNamespace(api.cluster.state, identity));
});

t.test("the default namespace is the same when empty, but not in another cluster", async (t) => {
  await using api = await KubeHarness.start();
  const identity = await deployTo(api, "default");
  t.notOk(isSameNamespace({ ...api.cluster.state, clusterId: "restored" }, identity));
  await api.delete("Deployment", "web", "default");
  t.ok(isSameNamespace(api.cluster.state, identity));
});

t.test("a Compose project ends with its services, even beside Kubernetes objects", async (t) => {
  await using api = await KubeHarness.start();
  const { cluster } = api;
  await api.apply(shop);
  await deployTo(api, "shop");
  const key = serviceKey("shop", "db");
  const specs = [serviceSpec({ name: "db" })];
  cluster.submit({ kind: "put_services", specs, nowMs: 2 });
  const identity = identifyNamespace(cluster.state, key);
  t.ok(isSameNamespace(cluster.state, identity));

  cluster.submit({ kind: "remove_services", services: [key] });
  cluster.submit({ kind: "put_services", specs, nowMs: 1 });
  t.notOk(isSameNamespace(cluster.state, identity), "also if the clock went back");
});
