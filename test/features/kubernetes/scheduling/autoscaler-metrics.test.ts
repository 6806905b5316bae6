import t from "tap";
import {
  fractionalReplicas,
  resolveScalingPolicy,
} from "../../../../src/features/autoscale/policy.ts";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { causesOf, inspectObjects } from "../inspect.ts";
import { refusedFields } from "../routes/fixture.ts";
import { patch, reasons, rows, template, workload } from "../workloads/manifests.ts";
import { settle, startWith, web } from "./pods.ts";

const kind = "HorizontalPodAutoscaler";
const half = { type: "Utilization", averageUtilization: 50 };
const amount = { type: "AverageValue", averageValue: "200Mi" };
const resource = (name: string, target: object = half) => ({
  type: "Resource",
  resource: { name, target },
});
const [cpu, memory] = [resource("cpu"), resource("memory")];
const metric = { name: "queue" };
const ignored = {
  Pods: { type: "Pods", pods: { metric, target: amount } },
  Object: {
    type: "Object",
    object: { metric, target: amount, describedObject: { kind: "Service", name: "web" } },
  },
  External: { type: "External", external: { metric, target: amount } },
  ContainerResource: {
    type: "ContainerResource",
    containerResource: { name: "cpu", container: "main", target: half },
  },
  "another resource": resource("ephemeral-storage"),
  "a second CPU metric": resource("cpu", { type: "AverageValue", averageValue: "1" }),
};
const requests = { cpu: "100m", memory: "100Mi" };
const deployment = workload("Deployment", { template: template({ resources: { requests } }) });

function autoscaler(...metrics: readonly object[]): Document {
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  const spec = { scaleTargetRef, minReplicas: 1, maxReplicas: 5, metrics };
  return { apiVersion: "autoscaling/v2", kind, metadata: { name: "web" }, spec };
}

function autoscaleOf(api: KubeHarness) {
  return api.cluster.state.services.get(web)?.spec.autoscale;
}

async function listAlerts(api: KubeHarness): Promise<string> {
  await inspectObjects(api);
  return Object.values(causesOf(api, "setting_ignored")).join("\n");
}

/** Stores an autoscaler whose rule has only its CPU metric, as release 0.5 did. */
async function storeUncompiled(api: KubeHarness, other: object): Promise<void> {
  await api.apply(autoscaler(cpu));
  const stored = findObject(api.cluster.state, { kind, namespace: "default", name: "web" });
  if (stored?.record === undefined) throw new Error("The autoscaler is not stored.");
  const { namespace, uid, generation, labels, owners, hasFinalizers, record, version } = stored;
  const body = encodeDocument(autoscaler(cpu, other));
  const object = {
    kind,
    namespace,
    name: "web",
    uid,
    generation,
    labels,
    owners,
    hasFinalizers,
    body,
  };
  api.cluster.submit({ kind: "put_object", object, record, basedOn: version, nowMs: 0 });
}

t.test("a memory metric scales alone or beside CPU, and shows in the status", async (t) => {
  const row = { namespace: "default", services: ["web"], cpuMillis: 20, memoryBytes: 75 * 2 ** 20 };
  const sample: Document = { time: new Date(0).toISOString(), rows: [row], unreachable: [] };
  await using api = await KubeHarness.start({ deps: { listMetrics: async () => sample } });
  await settle(api, deployment, autoscaler(cpu, memory));
  t.match(autoscaleOf(api), { cpuPercent: 50, memoryPercent: 50 });
  t.strictSame(await rows(api, kind, 2, 2), ["cpu: 20%/50%, memory: 75%/50%"]);
  t.equal(await listAlerts(api), "");

  await settle(api, autoscaler(resource("memory", amount)));
  t.equal(autoscaleOf(api)?.memoryBytes, 200 * 2 ** 20);
  t.equal(autoscaleOf(api)?.cpuPercent, undefined);
  t.strictSame(await rows(api, kind, 2, 2), ["memory: 75Mi/200Mi"]);
});

t.test("an amount of CPU is the target, however small the request", async (t) => {
  const target = { type: "AverageValue", averageValue: "2" };
  await using api = await startWith(deployment, autoscaler(resource("cpu", target)));
  const spec = api.cluster.state.services.get(web)?.spec;
  const policy = spec?.autoscale && resolveScalingPolicy(spec.autoscale, spec.template);
  t.equal(policy && fractionalReplicas(policy, { concurrency: 0, cpuMillis: 3_000 }), 1.5);
});

t.test("the status says when a memory request is missing", async (t) => {
  await using api = await startWith(workload("Deployment"), autoscaler(memory));
  t.ok(reasons(await api.get(kind, "web")).includes("FailedGetResourceMetric"));
});

t.test(
  "a memory metric that 0.5 has stored is an alert, and applies from the next change",
  async (t) => {
    await using api = await startWith(deployment);
    await storeUncompiled(api, memory);
    t.equal(autoscaleOf(api)?.memoryPercent, undefined);
    t.match(await listAlerts(api), /spec.metrics\[1\].*kubectl annotate/);

    await patch(api, autoscaler(), { metadata: { annotations: { upgraded: "true" } } });
    t.equal(autoscaleOf(api)?.memoryPercent, 50);
    t.equal(await listAlerts(api), "");
  },
);

for (const [name, other] of Object.entries(ignored)) {
  t.test(`${name} is refused when new, and an alert when stored`, async (t) => {
    await using api = await startWith(deployment);
    t.strictSame(refusedFields(await api.tryApply(autoscaler(cpu, other))), ["spec.metrics[1]"]);

    await storeUncompiled(api, other);
    t.equal((await patch(api, autoscaler(), { spec: { maxReplicas: 6 } })).status, 200);
    t.match(await listAlerts(api), "spec.metrics[1]");
    const changed = autoscaler(cpu, resource("hugepages-2Mi"));
    t.strictSame(refusedFields(await api.tryApply(changed)), ["spec.metrics[1]"]);
  });
}
