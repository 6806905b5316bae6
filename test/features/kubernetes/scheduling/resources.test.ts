import t from "tap";
import { scalingVersion } from "../../../../src/model/state/index.ts";
import { member, three } from "../../../scheduler/fake-store.ts";
import type { Document, KubeHarness } from "../harness.ts";
import { patch, pod, rows, workload } from "../workloads/manifests.ts";
import { images, pendingText, settle, startWith, web, withImage } from "./pods.ts";

const metadata = { name: "web" };
const node = { kind: "Node", metadata: { name: "n1" } };
const budget = (spec: object) => ({
  apiVersion: "policy/v1",
  kind: "PodDisruptionBudget",
  metadata,
  spec: { selector: { matchLabels: { app: "web" } }, ...spec },
});
const autoscaler = (spec: object = {}, version = "v2") => ({
  apiVersion: `autoscaling/${version}`,
  kind: "HorizontalPodAutoscaler",
  metadata,
  spec: {
    scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
    minReplicas: 2,
    maxReplicas: 5,
    ...spec,
  },
});
const metric = (name: string) => ({
  type: "Resource",
  resource: { name, target: { type: "Utilization", averageUtilization: 50 } },
});

async function evict(api: KubeHarness, { metadata: { name } }: Document, url = api.url) {
  const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } };
  return (
    await api.request("POST", `${url}/api/v1/namespaces/default/pods/${name}/eviction`, { body })
  ).status;
}

t.test("evictions through nodes with the same stale view spend a budget once", async (t) => {
  for (const limit of [{ minAvailable: "50%" }, { maxUnavailable: 1 }]) {
    await using api = await startWith(workload("Deployment", { replicas: 3 }), budget(limit));
    t.match((await api.get("PodDisruptionBudget", "web")).status, {
      expectedPods: 3,
      desiredHealthy: 2,
      disruptionsAllowed: 1,
    });
    const [first, second] = await api.list("Pod");
    const stale = api.deps.facts();
    const other = await api.startOtherNode({ facts: () => stale });
    t.strictSame([await evict(api, first), await evict(api, second, other)], [201, 429]);
    api.run();
    t.equal(await evict(api, second), 201);
  }
});

t.test("the members of a Compose store are evicted in turn", async (t) => {
  await using api = await startWith();
  const specs = three.map((name) => member(name, { spec: { namespace: "default" } }));
  api.cluster.submit({ kind: "put_services", specs, nowMs: api.cluster.now });
  api.run();
  const [first, second] = await api.list("Pod");
  t.strictSame([await evict(api, first), await evict(api, second)], [201, 429]);
  api.run();
  t.equal(await evict(api, second), 201);
});

t.test("an unready pod of a broken budget is evicted only with AlwaysAllow", async (t) => {
  await using api = await startWith(withImage("Deployment", "hangs"), budget({ minAvailable: 1 }));
  const [unready] = await api.list("Pod");
  t.equal(await evict(api, unready), 429);
  await api.apply(budget({ minAvailable: 1, unhealthyPodEvictionPolicy: "AlwaysAllow" }));
  t.equal(await evict(api, unready), 201);
});

t.test("evicting a bare pod deletes it", async (t) => {
  await using api = await startWith(pod());
  await evict(api, pod());
  api.run();
  t.strictSame(await api.list("Pod"), []);
});

t.test("a cordoned node keeps its pods, and gets only those of DaemonSets", async (t) => {
  const pinned = (replicas: number) =>
    withImage("Deployment", "a", { replicas }, { nodeSelector: { disk: "ssd" } });
  await using api = await startWith();
  await patch(api, node, { metadata: { labels: { disk: "ssd" } } });
  await settle(api, pinned(1));
  await patch(api, node, { spec: { unschedulable: true } });
  await settle(api, pinned(2), workload("DaemonSet", {}, { name: "agent" }));
  t.equal((await rows(api, "Node", 0, 1))[0], "n1 Ready,SchedulingDisabled");
  t.match(pendingText(api), /^default\/web.2 is pending: n1: the node is cordoned[^\n]*$/);
  await patch(api, node, { spec: { unschedulable: null } });
  api.run();
  t.strictSame(api.cluster.perNode(web), { n1: 2 });
  const tainted = await patch(api, node, {
    spec: { taints: [{ key: "gpu", effect: "NoSchedule" }] },
  });
  t.match(tainted.body, { code: 422, message: /spec.taints/ });
});

t.test(
  "an autoscaler applies in either order, and its count survives edits and its deletion",
  async (t) => {
    const objects = [autoscaler(), workload("Deployment")];
    for (const order of [objects, objects.toReversed()]) {
      await using api = await startWith(...order);
      const service = () => api.cluster.state.services.get(web);
      t.equal(images(api).length, 2);
      const scaled = service();
      api.cluster.submit({
        kind: "autoscale_service",
        service: web,
        replicas: 4,
        reason: "",
        basedOn: scaled ? scalingVersion(scaled) : 0,
      });
      await settle(api, withImage("Deployment", "b"));
      t.equal(images(api).join(""), "bbbb");
      for (const replicas of [0, 3]) {
        await patch(api, workload("Deployment"), { spec: { replicas } });
        t.equal((await api.get("HorizontalPodAutoscaler", "web")).status.desiredReplicas, replicas);
      }
      await api.delete("HorizontalPodAutoscaler", "web");
      api.run();
      t.strictSame([images(api).length, service()?.spec.autoscale], [3, undefined]);
    }
  },
);

t.test("both autoscaler versions show one object", async (t) => {
  await using api = await startWith(autoscaler({ metrics: [metric("memory"), metric("cpu")] }));
  const v1 = autoscaler({ targetCPUUtilizationPercentage: 70 }, "v1");
  t.strictSame((await patch(api, v1, { spec: v1.spec })).body.spec, v1.spec);
  const { spec } = await api.get("HorizontalPodAutoscaler", "web");
  t.strictSame(
    spec.metrics.map(({ resource }: Document) => resource.target.averageUtilization),
    [50, 70],
  );
});
