// What keeps one namespace's token from disturbing the host and the other namespaces.

import t, { type Test } from "tap";
import { requestedServiceSchema } from "../../../src/api/contract/workloads/services.ts";
import { encodeDocument } from "../../../src/features/kubernetes/io/body-codec.ts";
import { measureNamespace } from "../../../src/model/state/limits/state-size.ts";
import { serviceSpec } from "../../builders.ts";
import { KubeHarness } from "./harness.ts";
import { manifest, namespace } from "./routes/fixture.ts";
import { cronJob, job, patch, pod, template, workload } from "./workloads/manifests.ts";

async function start(t: Test) {
  const kube = await KubeHarness.start();
  t.teardown(() => kube[Symbol.asyncDispose]());
  const token = kube.createToken({ role: "deploy", namespaces: ["default", "blog"] });
  const submit = async (object: object) => {
    const { status, body } = await kube.tryApply(object, { token });
    return status < 300 ? "accepted" : `${status} ${body.message}`;
  };
  return { kube, submit };
}

function statefulSet(replicas: number) {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const volumeClaimTemplates = ["a", "b"].map((name) => ({ metadata: { name }, spec }));
  return workload("StatefulSet", { replicas, volumeClaimTemplates });
}

function loadBalancer(first: number, length: number) {
  const ports = Array.from({ length }, (_, i) => ({ name: `p${i}`, port: first + i }));
  const spec = { type: "LoadBalancer", allocateLoadBalancerNodePorts: false, ports };
  return manifest("v1", "Service", `from-${first}`, spec);
}

t.test("an object that would stall the scheduler or the state machine is refused", async (t) => {
  const { submit } = await start(t);
  const terms = Array.from({ length: 500 }, () => ({ topologyKey: "zone", labelSelector: {} }));
  const podAffinity = { requiredDuringSchedulingIgnoredDuringExecution: terms };
  const endless = job({ completions: 2 ** 31 - 1 });
  for (const [object, refusal] of [
    [endless, /^422 .*at most 10000/],
    [job({ parallelism: 2 ** 31 - 1 }), /^422 .*at most 10000/],
    [cronJob({ jobTemplate: { spec: endless.spec } }), /^422 .*at most 10000/],
    [cronJob({ schedule: "constructor" }), /^422 .*spec.schedule/],
    [statefulSet(1_000), /^422 .*1000 claims/],
    [loadBalancer(1, 1_001), /^422 .*1000 ports/],
    [pod({}, { affinity: { podAffinity } }), /^422 .*fewer terms/],
  ] as const)
    t.match(await submit(object), refusal);
});

t.test("the native API limits the completions of a job too", async (t) => {
  const mode = { kind: "replicated-job", completions: 10_001, parallelism: 1, retries: 0 } as const;
  t.match(requestedServiceSchema.safeParse(serviceSpec({ mode })).error?.message, /at most 10000/);
});

t.test("the ports of Services count toward what a namespace may own", async (t) => {
  const { kube, submit } = await start(t);
  await kube.apply(...[10, 11, 12, 13, 14].map((i) => loadBalancer(i * 1_000, 1_000)));
  t.match(await submit(loadBalancer(20_000, 1)), /^403 .*5000 names and ports/);
  t.equal(await submit(loadBalancer(10_000, 1)), "accepted");
});

t.test("a full namespace leaves room for the others", async (t) => {
  const { kube } = await start(t);
  const content = {
    generation: 0,
    labels: {},
    owners: [],
    hasFinalizers: false,
    body: "x".repeat(1e6),
  };
  const put = (namespace: string, name: string) => {
    const object = { ...content, kind: "Role", namespace, name, uid: name };
    kube.cluster.submit({ kind: "put_object", object, basedOn: 0, nowMs: 1 });
  };
  for (let i = 0; i < 16; i += 1) put("blog", `r${i}`);
  t.throws(() => put("blog", "more"), /Namespace blog would hold .* its limit of 32 MiB/);
  t.doesNotThrow(() => put("shop", "more"));
});

t.test("concurrent requests cannot exceed the size of a namespace together", async (t) => {
  const { kube, submit } = await start(t);
  const account = (name: string) => ({
    apiVersion: "v1",
    kind: "ServiceAccount",
    metadata: { name },
  });
  await submit(account("first"));
  const namespaceBytes = Math.round(4.5 * measureNamespace(kube.cluster.state, "default"));
  kube.cluster.submit({ kind: "set_limits", limits: { namespaceBytes } });
  const outcomes = await Promise.all([..."abcdefghij"].map((name) => submit(account(name))));
  t.equal(outcomes.filter((outcome) => outcome === "accepted").length, 3);
  t.equal(outcomes.filter((outcome) => /^403 .*would hold/.test(outcome)).length, 7);
});

t.test("in a full namespace, kubectl and Helm can scale, roll back and delete", async (t) => {
  const { kube, submit } = await start(t);
  const large = workload("Deployment", { template: template({ args: ["x".repeat(50_000)] }) });
  await kube.apply(large, workload("Deployment"));
  kube.cluster.submit({ kind: "set_limits", limits: { namespaceBytes: 1 } });
  t.equal(await submit(large), "accepted");
  t.has(await patch(kube, large, { spec: { replicas: 0 } }), { status: 200 });
  const secret = (labels: object) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "v3", labels },
  });
  t.match(await submit(secret({})), /^403 .*would hold/);
  t.equal(await submit(secret({ owner: "helm" })), "accepted");
  const config = (name: string) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name } });
  await kube.apply(secret({ owner: "helm", status: "pending-rollback" }));
  t.equal(await submit(config("earlier")), "accepted", "an object that a rollback brings back");
  await kube.apply(secret({ owner: "helm", status: "deployed" }));
  t.match(await submit(config("later")), /^403 .*would hold/);
  await t.resolves(kube.delete("Deployment", "web"));
});

t.test("compression does not hide a large document from the limits", async (t) => {
  const metadata = { annotations: { a: "x".repeat(160_000) } };
  t.ok(encodeDocument({ apiVersion: "v1", kind: "Service", metadata }).length > 10_000);
});

t.test(
  "a limited token cannot change the labels by which others select its namespace",
  async (t) => {
    const { kube, submit } = await start(t);
    t.match(await submit(namespace("blog", { name: "monitoring" })), /^403 .*label name/);
    t.equal(await submit(namespace("blog", { name: "blog" })), "accepted");
    await kube.apply(namespace("blog", { trust: "low" }));
    for (const labels of [{ trust: "high" }, {}])
      t.match(await submit(namespace("blog", labels)), /^403 .*label trust/);
    t.equal(await submit(namespace("blog", { trust: "low", name: "blog" })), "accepted");
  },
);

t.test("a deploy token gets no subpath of a public host path", async (t) => {
  const { submit } = await start(t);
  const mounting = (subPath: string) =>
    pod(
      { volumeMounts: [{ name: "v", mountPath: "/v", readOnly: true, subPath }] },
      { volumes: [{ name: "v", hostPath: { path: "/etc/timezone" } }] },
    );
  t.match(await submit(mounting("a/b")), /^403 .*host path/);
  t.equal(await submit(mounting("")), "accepted");
});
