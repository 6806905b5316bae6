import t, { type Test } from "tap";
import { digestState } from "../../../src/automation/cluster-backup/io/state-digest.ts";
import { deriveAuditEvents } from "../../../src/features/audit/records.ts";
import { deriveCommittedEvents } from "../../../src/features/events/index.ts";
import { whenCell } from "../../../src/lib/index.ts";
import { fingerprintObject } from "../../../src/model/state/automation/source-fingerprints.ts";
import { encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { ClusterStore } from "../../../src/model/state/index.ts";
import { createSubmit } from "../../../src/node/consensus/submit.ts";
import { namespace, openWatch } from "./api/watch-client.ts";
import { type Document, KubeHarness } from "./harness.ts";
import { connectAsPod } from "./pod-client.ts";
import { binding, configMap, options, runPod } from "./values/manifests.ts";
import { rows, workload } from "./workloads/manifests.ts";

const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
const path = `${leases}/lock`;
const timeAt = (micros: number) => `2030-01-01T00:00:00.${`${micros}`.padStart(6, "0")}Z`;

const lease = {
  apiVersion: "coordination.k8s.io/v1",
  kind: "Lease",
  metadata: { name: "lock" },
  spec: { holderIdentity: "a", renewTime: timeAt(0) },
};

const withSpec = (object: Document, spec: object) => ({
  ...object,
  spec: { ...object.spec, ...spec },
});

t.test(
  "of the candidates that read one version, through any node, one takes the Lease",
  async (t) => {
    await using api = await KubeHarness.start();
    const nodes = [api.url, await api.startOtherNode(), await api.startOtherNode()];
    await api.apply(lease);
    const reads = await Promise.all(nodes.map((url) => api.request("GET", url + path)));
    const writes = await Promise.all(
      reads.map(({ body }, i) =>
        api.request("PUT", nodes.at(i - 1) + path, {
          body: withSpec(body, { holderIdentity: `p${i}` }),
        }),
      ),
    );
    const statuses = writes.map(({ status }) => status);
    t.strictSame(statuses.toSorted(), [200, 409, 409]);
    t.strictSame(await rows(api, "Lease", 1, 1), [`p${statuses.indexOf(200)}`]);
  },
);

t.test("a late response does not give a former holder its successor's version", async (t) => {
  await using api = await KubeHarness.start();
  const slowNode = await api.startOtherNode({
    submit: async (...args) => {
      const outcome = await api.deps.submit(...args);
      await api.apply(withSpec(lease, { holderIdentity: "b" }));
      return outcome;
    },
  });
  const body = withSpec(await api.apply(lease), { renewTime: timeAt(1) });
  const renewed = await api.request("PUT", slowNode + path, { body });
  t.has(renewed, { status: 200, body: { spec: { holderIdentity: "a" } } });
  t.has(await api.request("PUT", path, { body: renewed.body }), { status: 409 });
});

t.test("a PUT creates a Lease, but neither overwrites one blindly nor revives one", async (t) => {
  await using api = await KubeHarness.start();
  const created = await api.request("PUT", path, { body: lease });
  t.equal(created.status, 201);
  t.has(await api.request("PUT", path, { body: lease }), { status: 422 });
  await api.delete("Lease", "lock");
  t.has(await api.request("PUT", path, { body: created.body }), { status: 409 });
});

t.test("a Lease is not renewed without a quorum, and goes with its namespace", async (t) => {
  await using api = await KubeHarness.start();
  const body = await api.apply(namespace("shop"), {
    ...lease,
    metadata: { name: "lock", namespace: "shop" },
  });
  api.hasQuorum = false;
  t.has(await api.request("PUT", api.pathOf(body), { body }), { status: 503 });
  api.hasQuorum = true;
  await api.delete("Namespace", "shop");
  t.strictSame(await api.list("Lease", "shop"), []);
});

t.test("a watch gets each renewal", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(lease);
  const next = await openWatch(api, leases);
  await next();
  for (const renewTime of [timeAt(1), timeAt(2)]) {
    await api.apply(withSpec(lease, { renewTime }));
    t.has(await next(), { type: "MODIFIED", object: { spec: { renewTime } } });
  }
});

/** Two pods whose writes go through the daemon's `submit` and store. */
async function startPods(t: Test) {
  const api = await KubeHarness.start({ nodes: ["n1"] });
  t.teardown(() => api[Symbol.asyncDispose]());
  const manifests = [
    workload("StatefulSet", { replicas: 2 }),
    binding("RoleBinding", "ClusterRole", "edit"),
  ];
  const { nodeId: self } = await runPod(api, ...manifests, lease, configMap("lock", {}));
  const { cluster } = api;
  const store = new ClusterStore();
  store.restore(encodeState(cluster.state), cluster.state.index);
  const propose = async (data: Uint8Array) => {
    store.apply({ index: cluster.state.index + 1, term: 1, data });
    cluster.state = store.state.get();
    api.sync();
    return cluster.state.index;
  };
  const now = () => cluster.now;
  Object.assign(api.deps, {
    submit: createSubmit({ ...api.deps, self, store, log: { propose }, now, tokenNow: now }),
  });
  const [first, second] = await Promise.all(
    [...cluster.state.tasks.values()]
      .sort((a, b) => a.slot - b.slot)
      .map((task) => connectAsPod(t, api, task)),
  );
  if (!first || !second) throw new Error("The pods have not started");
  return { store, first, second };
}

/** Every planner, the alerts, Git sources, backups and the UIs wake by subscribing to the state. */
async function countEffects(store: ClusterStore, write: () => Promise<unknown>) {
  const before = store.state.get();
  const counts = { entries: 0, wakeups: 0, auditRecords: 0, events: 0 };
  const unsubscribe = store.state.subscribe(() => {
    counts.wakeups += 1;
  });
  store.setObservers({
    applied(entry) {
      counts.entries += 1;
      counts.auditRecords += deriveAuditEvents(entry, { timeMs: 0 }).length;
      counts.events += deriveCommittedEvents(entry, { timeMs: 0 }).length;
    },
    restored: () => undefined,
    snapshotTaken: () => undefined,
  });
  await write();
  unsubscribe();
  const after = store.state.get();
  const fingerprints = ({ objects }: typeof after) =>
    objects?.values().map(fingerprintObject).toArray().join();
  return {
    ...counts,
    needsBackup: digestState(before) !== digestState(after),
    hasDrifted: fingerprints(before) !== fingerprints(after),
  };
}

const lockMap = "/api/v1/namespaces/default/configmaps/lock";
const annotate = (i: number) => ({ metadata: { annotations: { renewTime: timeAt(i) } } });
const ordinaryWrite = { entries: 1, wakeups: 1, auditRecords: 1 };

const locks = [
  {
    name: "a Lease",
    path,
    renew: (i: number) => ({ spec: { renewTime: timeAt(i) } }),
    change: { spec: { holderIdentity: "b" } },
  },
  {
    name: "a ConfigMap's annotation",
    path: lockMap,
    renew: annotate,
    change: { data: { k: "1" } },
  },
  {
    name: "a pod's own annotation",
    path: "/api/v1/namespaces/default/pods/web-0",
    renew: annotate,
    change: { metadata: { labels: { role: "primary" } } },
  },
];

for (const { name, path, renew, change } of locks) {
  t.test(`renewing ${name} wakes and records nothing, unlike another change`, async (t) => {
    const { store, first } = await startPods(t);
    await first.patch(path, renew(1));
    const lastIndex = store.state.get().index + 10;
    const applied = whenCell(store.state, ({ index }) => index >= lastIndex, options);
    const effects = await countEffects(store, async () => {
      for (let i = 0; i < 10; i += 1) await first.patch(path, renew(2 + i));
    });
    t.strictSame(effects, {
      entries: 10,
      wakeups: 0,
      auditRecords: 0,
      events: 0,
      needsBackup: false,
      hasDrifted: false,
    });
    await t.resolves(applied, "a wait for the index of a renewal ends");
    t.has(await countEffects(store, () => first.patch(path, change)), ordinaryWrite);
  });
}

t.test("the audit log records each pod that takes over a ConfigMap's lock", async (t) => {
  const { store, first, second } = await startPods(t);
  for (const [i, pod] of [first, second, first].entries())
    t.has(await countEffects(store, () => pod.patch(lockMap, annotate(i))), {
      ...ordinaryWrite,
      needsBackup: true,
      hasDrifted: true,
    });
});
