import t from "tap";
import { Findings } from "../../../../src/features/kubernetes/findings.ts";
import { checkSupport } from "../../../../src/features/kubernetes/support/check-support.ts";
import { nodeId, serviceKey, silentLogger } from "../../../../src/lib/index.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
import { sendTo } from "../conformance/compare.ts";
import { createNamespaces } from "../conformance/sequences.ts";
import { samples } from "../conformance/variants.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { causesOf, inspectObjects } from "../inspect.ts";
import { ingress, manifest, refusedFields, rule } from "../routes/fixture.ts";

const gatewayApi = "gateway.networking.k8s.io/v1";
const labels = { app: "web" };
const rules = [rule("shop.test", "/", "a")];
const brokenProbe = { livenessProbe: { tcpSocket: { port: "admin" } } };
const balancer = { type: "LoadBalancer", selector: labels, ports: [{ port: 8097 }] };

function podSpec(container: object) {
  return { containers: [{ name: "main", image: "web:1", ...container }] };
}

function deployment(container: object) {
  const template = { metadata: { labels }, spec: podSpec(container) };
  return manifest("apps/v1", "Deployment", "web", { selector: { matchLabels: labels }, template });
}

async function listCauses(kube: KubeHarness): Promise<string> {
  await inspectObjects(kube);
  return Object.values(causesOf(kube, "setting_ignored")).join("\n");
}

const brokenByField: Readonly<Record<string, Document>> = {
  "spec.template.spec.containers[0].livenessProbe": deployment(brokenProbe),
  "spec.containers[0].livenessProbe": manifest("v1", "Pod", "bare", podSpec(brokenProbe)),
  "spec.selector": manifest("v1", "Service", "db", { ports: [{ port: 5432 }] }),
  "spec.loadBalancerIP": manifest("v1", "Service", "lb", {
    ...balancer,
    loadBalancerIP: "192.0.2.7",
  }),
  "spec.tls": ingress("web", { rules, tls: [{ hosts: ["other.test"] }] }),
  "spec.parentRefs": manifest(gatewayApi, "HTTPRoute", "web", {}),
  type: {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "token", annotations: { "kubernetes.io/service-account.name": "default" } },
    type: "kubernetes.io/service-account-token",
  },
  aggregationRule: {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "ClusterRole",
    metadata: { name: "all" },
    aggregationRule: { clusterRoleSelectors: [{ matchLabels: labels }] },
  },
};

t.test("a setting that will not work warns, and is an alert while its object exists", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [field, object] of Object.entries(brokenByField)) {
    t.match((await kube.tryApply(object)).warnings, `will not work: ${field}: `);
    t.match(await listCauses(kube), `will not work as written: ${field}: `);
    await kube.delete(object.kind, object.metadata.name);
    t.equal(await listCauses(kube), "", field);
  }
});

t.test("harmless warnings raise no alert, and cost no log entry", async (t) => {
  await using kube = await KubeHarness.start();
  for (const object of [
    deployment({ resources: { limits: { "ephemeral-storage": "2Gi" } } }),
    manifest("v1", "Service", "lb", balancer, {
      annotations: { "metallb.io/allow-shared-ip": "a" },
    }),
    ingress(
      "web",
      { rules },
      { "nginx.ingress.kubernetes.io/proxy-buffer-size": "8k", "cert-manager.io/issuer": "acme" },
    ),
  ]) {
    const { warnings } = await kube.tryApply(object);
    t.not(warnings, "");
    t.notMatch(warnings, "will not work");
  }
  const { index } = kube.cluster.state;
  t.equal(await listCauses(kube), "");
  t.equal(kube.cluster.state.index, index);
});

t.test("every kind can be inspected", async (t) => {
  const errors: unknown[] = [];
  const logger = { ...silentLogger, error: (fields: unknown) => void errors.push(fields) };
  await using kube = await KubeHarness.start({ deps: { logger } });
  await createNamespaces(sendTo(kube));
  for (const [i, sample] of samples.entries())
    await kube.tryApply({ ...sample, metadata: { ...sample.metadata, name: `sample-${i}` } });
  t.ok(exportObjects(kube.cluster.state).length > 20);
  await inspectObjects(kube);
  t.same(errors, []);
});

t.test(
  "the alert lasts through other edits, and follows a fix, a rollback and a restore",
  async (t) => {
    await using kube = await KubeHarness.start();
    const created = await kube.apply(deployment(brokenProbe));
    kube.run();
    await inspectObjects(kube);
    const body = { ...created, spec: { ...created.spec, replicas: 2 } };
    const scaled = await kube.request("PUT", kube.pathOf(created), { body });
    t.equal(scaled.status, 200, "an inspection causes no conflict");
    t.same(Object.keys(causesOf(kube, "setting_ignored")), ["deployment/default/web"]);

    await kube.apply(deployment({}));
    kube.run();
    t.equal(await listCauses(kube), "");
    const { now: nowMs } = kube.cluster;
    kube.cluster.submit({
      kind: "roll_back_service",
      service: serviceKey("default", "web"),
      nowMs,
    });
    t.match(await listCauses(kube), "livenessProbe");

    await using restored = await KubeHarness.start();
    for (const saved of exportObjects(kube.cluster.state))
      restored.cluster.submit(toRestoreCommand(restored.cluster.state, saved, nowMs));
    t.match(await listCauses(restored), "livenessProbe");
  },
);

t.test("a hidden rule and a taken port are alerts until their rival is gone", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(
    ingress("first", { rules }),
    ingress("second", { rules: [rule("shop.test", "/", "b")] }),
    manifest("v1", "Service", "first", balancer),
    manifest("v1", "Service", "second", balancer),
  );
  t.same(Object.keys(causesOf(kube, "setting_ignored")), [
    "ingress/default/second",
    "svc/default/second",
  ]);
  await kube.delete("Ingress", "first");
  await kube.delete("Service", "first");
  t.equal(await listCauses(kube), "");
});

t.test("a policy is an alert while its pod runs on a node that cannot enforce it", async (t) => {
  await using kube = await KubeHarness.start({ nodes: ["n1"] });
  await kube.apply(deployment({}), manifest("networking.k8s.io/v1", "NetworkPolicy", "deny", {}));
  kube.run();
  t.equal(await listCauses(kube), "");
  kube.cluster.withoutPodFilter.add(nodeId("n1"));
  kube.run(1_000);
  t.match(await listCauses(kube), "n1 cannot enforce it");
});

t.test("a Job is refused if it forbids a run that Skein would start", async (t) => {
  await using kube = await KubeHarness.start();
  const template = { spec: { ...podSpec({}), restartPolicy: "Never" } };
  const rules = [{ action: "FailJob", onExitCodes: { operator: "In", values: [42] } }];
  const policies = { podFailurePolicy: { rules }, podReplacementPolicy: "Failed" };
  for (const [field, value] of Object.entries(policies)) {
    const job = manifest("batch/v1", "Job", "import", { template, [field]: value });
    t.ok(refusedFields(await kube.tryApply(job)).includes(`spec.${field}`), field);
  }
});

t.test("a refused field that an earlier release has stored is an alert", async (t) => {
  const type = { group: "batch", version: "v1", kind: "Job" };
  const stored = manifest("batch/v1", "Job", "import", { podReplacementPolicy: "Failed" });
  const findings = new Findings();
  checkSupport(type, stored, findings, stored);
  t.strictSame(findings.errors, []);
  t.match([...findings.problems].join(), /^spec\.podReplacementPolicy: /);
});
