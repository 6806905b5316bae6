import t from "tap";
import { decodeState, encodeState } from "../../../../src/model/state/fsm/snapshot.ts";
import { exportObjects } from "../../../../src/model/state/objects/object-backup.ts";
import { serviceSpec } from "../../../builders.ts";
import { matchWhole } from "../../../match-whole.ts";
import { openWatch } from "../api/watch-client.ts";
import type { Document, KubeHarness } from "../harness.ts";
import { createPlanner, ingress, manifest, rule } from "../routes/fixture.ts";
import { settle, startWith, web } from "../scheduling/pods.ts";
import { cronJob, job, patch, pod, taskIds, template, workload } from "./manifests.ts";

const primary = { role: "primary" };
const pair = workload("StatefulSet", { replicas: 2 });
const named = (name: string) => ({ apiVersion: "v1", kind: "Pod", metadata: { name } });

function edit(api: KubeHarness, name: string, metadata: object) {
  return patch(api, named(name), { metadata });
}

async function firstPod(api: KubeHarness): Promise<Document> {
  const [{ metadata }] = await api.list("Pod");
  return await api.get("Pod", metadata.name);
}

const detailed = template({ resources: { limits: { cpu: "0.5", memory: "1G" } } });
detailed.metadata = { labels: { app: "web", tier: "a" }, annotations: { old: "1" } };
const owners = [
  ...["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"].map((kind) =>
    workload(kind, { template: detailed }),
  ),
  { ...workload("ReplicationController", { selector: { app: "web" } }), apiVersion: "v1" },
  job({}, "web:1"),
  cronJob({ concurrencyPolicy: "Forbid", jobTemplate: { spec: job({}, "web:1").spec } }),
  pod(),
];

for (const owner of owners) {
  t.test(
    `the pod of a ${owner.kind} takes labels and annotations, and keeps running`,
    async (t) => {
      await using api = await startWith(owner);
      api.run(60_000);
      const tasks = taskIds(api);
      const { name, labels: { tier: _removed, ...kept } = {} } = (await firstPod(api)).metadata;
      const { status, body } = await edit(api, name, {
        labels: { ...primary, tier: null },
        annotations: { old: null, constructor: "x" },
      });
      t.equal(status, 200, body.message);
      api.run();
      const { metadata } = await api.get("Pod", name);
      t.strictSame(metadata.labels, { ...kept, ...primary });
      t.strictSame(Object.entries(metadata.annotations), [["constructor", "x"]]);
      t.strictSame(taskIds(api), tasks);
    },
  );
}

t.test("endpoints, routes, policies, budgets and watches follow a label", async (t) => {
  const selector = { matchLabels: primary };
  await using api = await startWith(
    pair,
    manifest("v1", "Service", "default/db", { selector: primary, ports: [{ port: 80 }] }),
    ingress("default/db", { rules: [rule("db.test", "/", "db")] }),
    manifest("policy/v1", "PodDisruptionBudget", "default/db", { selector, minAvailable: 1 }),
    manifest("networking.k8s.io/v1", "NetworkPolicy", "default/db", {
      podSelector: selector,
      policyTypes: ["Egress"],
    }),
  );
  const ids = api.cluster.running(web).map(({ id }) => id);
  for (const [i, id] of ids.entries())
    api.cluster.setStatus(id, { network: { address: `172.17.0.${i + 2}`, tcp: [80], udp: [] } });
  const namesIn = (part: unknown) =>
    ids.flatMap((id, i) => (JSON.stringify(part ?? "").includes(`"${id}"`) ? `web-${i}` : []));
  const plan = createPlanner(api);
  const expectSelected = async (names: readonly string[]) => {
    const { subsets: [{ addresses = [] } = {}] = [] } = await api.get("Endpoints", "db");
    const table = plan();
    const tasksOf = (key: string) =>
      table.names?.services.find((entry) => entry.key === key)?.tasks;
    t.strictSame(
      {
        endpoints: addresses.map(({ targetRef }: Document) => targetRef.name),
        discovery: namesIn(tasksOf("default/svc:db")),
        ingress: namesIn(table.hostRoutes),
        isolated: namesIn(tasksOf(web)?.filter(({ policy }) => policy?.egress)),
        budget: (await api.get("PodDisruptionBudget", "db")).status.currentHealthy,
      },
      { endpoints: names, discovery: names, ingress: names, isolated: names, budget: names.length },
    );
  };
  await expectSelected([]);
  const next = await openWatch(api, `${api.pathOf({ kind: "Pod" })}?labelSelector=role=primary`);
  for (const name of ["web-0", "web-1"]) {
    await edit(api, name, { labels: primary });
    await expectSelected([name]);
    t.has(await next(), { type: "ADDED", object: named(name) });
    await edit(api, name, { labels: { role: null } });
    await expectSelected([]);
    t.has(await next(), { type: "DELETED", object: named(name) });
  }
});

t.test("a pod that awaits an affinity is placed once another gets the label", async (t) => {
  const term = { labelSelector: { matchLabels: primary }, topologyKey: "kubernetes.io/hostname" };
  const affinity = { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } };
  await using api = await startWith(pair, pod({}, { affinity }));
  const nodeOf = async (name: string) => (await api.get("Pod", name)).spec.nodeName;
  t.equal(await nodeOf("web"), undefined);
  await edit(api, "web-1", { labels: primary });
  api.run();
  t.equal(await nodeOf("web"), await nodeOf("web-1"));
});

t.test("edits survive a snapshot, but reach neither a backup nor a replacement", async (t) => {
  await using api = await startWith(pair);
  const { body } = await edit(api, "web-0", { labels: primary, annotations: primary });
  api.cluster.state = decodeState(encodeState(api.cluster.state)).state;
  t.has((await api.get("Pod", "web-0")).metadata, { labels: primary, annotations: primary });
  t.notMatch(JSON.stringify(exportObjects(api.cluster.state)), "primary");

  await api.delete("Pod", "web-0");
  t.equal((await edit(api, "web-0", { annotations: { state: "stopping" } })).status, 200);
  api.run();
  t.notMatch(JSON.stringify(await api.get("Pod", "web-0")), "primary");
  const { resourceVersion } = body.metadata;
  const late = await edit(api, "web-0", { resourceVersion, labels: primary });
  t.equal(late.status, 409, "a version of the former pod does not hold");

  await api.delete("StatefulSet", "web");
  api.run(60_000);
  t.equal(api.cluster.state.podEdits?.size, 0);
});

t.test("of concurrent edits, all patches apply, and one conditional write", async (t) => {
  await using api = await startWith(pair);
  const keys = ["a", "b", "c"];
  const race = async (value: string, precondition: object = {}) => {
    const edits = keys.map((key) =>
      edit(api, "web-0", { ...precondition, annotations: { [key]: value } }),
    );
    return (await Promise.all(edits)).map(({ status }) => status).sort();
  };
  t.strictSame(await race("1"), [200, 200, 200]);
  const { annotations, resourceVersion } = (await api.get("Pod", "web-0")).metadata;
  t.strictSame(annotations, { a: "1", b: "1", c: "1" });
  t.strictSame(await race("2", { resourceVersion }), [200, 409, 409]);
});

t.test("a node that missed an edit and its reversal still gives a usable version", async (t) => {
  await using api = await startWith(pair);
  const url = (await api.startOtherNode()) + api.pathOf(named("web-0"));
  await api.request("GET", url);
  await edit(api, "web-0", { annotations: { a: "1" } });
  await edit(api, "web-0", { annotations: { a: null } });
  const { body } = await api.request("GET", url);
  body.metadata.labels.role = "primary";
  t.equal((await api.request("PUT", url, { body })).status, 200);
});

t.test("server-side apply removes the label that its manager no longer lists", async (t) => {
  await using api = await startWith(pair);
  const withLabels = (labels: object) => ({ ...named(""), metadata: { name: "web-0", labels } });
  await api.apply(withLabels(primary));
  const { labels } = (await api.apply(withLabels({ zone: "a" }))).metadata;
  t.has(labels, { app: "web", zone: "a", role: undefined });
});

t.test("an annotation changes nothing that planners read", async (t) => {
  await using api = await startWith(pair);
  await edit(api, "web-0", { labels: primary });
  const before = new Map(Object.entries(api.cluster.state));
  await edit(api, "web-0", { labels: primary, annotations: { status: "1" } });
  const changed = Object.entries(api.cluster.state).filter(
    ([key, part]) => before.get(key) !== part,
  );
  t.strictSame(changed.map(([key]) => key).sort(), ["index", "podEdits"]);
});

t.test("an edit that cannot work is refused with its cause, and changes nothing", async (t) => {
  await using api = await startWith(pair);
  const before = await api.get("Pod", "web-0");
  for (const [metadata, status, message] of [
    [{ labels: { app: "debug" } }, 422, /StatefulSet web selects app=web, and a Pod cannot leave/],
    [{ labels: { app: null } }, 422, /cannot leave its workload/],
    [{ labels: { "statefulset.kubernetes.io/pod-name": "web-1" } }, 422, /only Skein sets/],
    [{ labels: { "controller-revision-hash": null } }, 422, /only Skein sets/],
    [{ labels: { role: "no spaces" } }, 422, /no spaces/],
    [{ annotations: { big: "x".repeat(70_000) } }, 403, /64 KiB per pod/],
    [{ ownerReferences: null }, 403, /derived from the StatefulSet web/],
  ] as const)
    t.match(await edit(api, "web-0", metadata), { status, body: { message } });
  t.strictSame(await api.get("Pod", "web-0"), before);
});

t.test("the edits of one namespace are limited together", async (t) => {
  await using api = await startWith(workload("Deployment", { replicas: 66 }));
  const refusals = [];
  for (const { metadata } of await api.list("Pod")) {
    const { body } = await edit(api, metadata.name, { annotations: { big: "x".repeat(64_000) } });
    if (body.message) refusals.push(body.message);
  }
  matchWhole(t, refusals, [/4096 KiB per namespace/]);
});

t.test("the pod of a Compose service, or one without a node, cannot be edited", async (t) => {
  const unplaceable = template({}, { nodeSelector: { disk: "none" } });
  await using api = await startWith(workload("StatefulSet", { template: unplaceable }));
  t.match((await edit(api, "web-0", { labels: primary })).body.message, /has no node yet/);
  const specs = [serviceSpec({ namespace: "default", name: "api" })];
  api.cluster.submit({ kind: "put_services", specs, nowMs: api.cluster.now });
  api.run();
  const { name } = (await firstPod(api)).metadata;
  t.match((await edit(api, name, { labels: primary })).body.message, /Change its Compose file/);
});

t.test("a deploy token edits a pod of its namespace, unless that is privileged", async (t) => {
  const privileged = { template: template({ securityContext: { privileged: true } }) };
  await using api = await startWith(pair, workload("StatefulSet", privileged, { name: "root" }));
  const label = async (name: string, namespace: string) => {
    const { status } = await api.request("PATCH", api.pathOf(named(name)), {
      body: { metadata: { labels: primary } },
      contentType: "application/merge-patch+json",
      token: api.createToken({ role: "deploy", namespaces: [namespace] }),
    });
    return status;
  };
  t.equal(await label("web-0", "other"), 403);
  t.equal(await label("root-0", "default"), 403);
  t.equal(await label("web-0", "default"), 200);
});

for (const owner of [pod(), job({}, "web:1")]) {
  t.test(`the deadline of a ${owner.kind}'s task can be set and shortened`, async (t) => {
    await using api = await startWith(owner);
    const [id] = taskIds(api);
    const running = await firstPod(api);
    const statuses = [];
    for (const activeDeadlineSeconds of [0, 900, 600, 601, null])
      statuses.push((await patch(api, running, { spec: { activeDeadlineSeconds } })).status);
    t.strictSame(statuses, [422, 200, 200, 422, 422]);
    await edit(api, running.metadata.name, { labels: primary });
    api.run();
    t.equal((await firstPod(api)).spec.activeDeadlineSeconds, 600);
    matchWhole(t, api.cluster.running(web), [{ id, deadlineMs: 600_000 }]);
  });
}

t.test("a bare Pod that is placed later has the deadline that it was given", async (t) => {
  await using api = await startWith();
  await settle(api, pod(), pod({}, { activeDeadlineSeconds: 600 }));
  t.equal(api.cluster.running(web)[0]?.deadlineMs, 600_000);
});
