// A writer on a file server whose node stops responding, and may still run it.

import t from "tap";
import { assert } from "../../src/lib/index.ts";
import { networkShareId } from "../../src/model/spec/index.ts";
import { leaseOfTask } from "../../src/model/state/task-lease.ts";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { testParity } from "./table.ts";
import { type Settings, Workload } from "./workload.ts";

const nfs = { driver_opts: { type: "nfs", o: "addr=files.test", device: ":/export" } };
const onNfs = { volume: "data", file: { volumes: { data: nfs } } };
const nfsClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: {
    name: "files",
    annotations: { "storageclass.kubernetes.io/is-default-class": "true" },
  },
  provisioner: "skein/nfs",
  parameters: { server: "files.test", share: "/export" },
};

/** Deploys the workload, and cuts off the node of its first task. */
async function partitionWriter(web: Workload, settings: Settings = {}) {
  await web.api.apply(nfsClass);
  await web.deploy({ ...onNfs, ...settings });
  const [writer] = web.serving();
  assert(writer !== undefined, "the writer runs");
  web.cluster.setMember(writer.nodeId, "failed");
  return writer;
}

function countOthers(web: Workload, { nodeId }: { readonly nodeId: string }): number {
  return web.cluster.running(web.key).filter((task) => task.nodeId !== nodeId).length;
}

testParity([
  {
    situation: "the only writer is replaced when its lease has ended",
    run: async (web) => {
      const writer = await partitionWriter(web);
      web.cluster.run(writer.claimLeaseMs ?? 25_000);
      const during = countOthers(web, writer);
      web.run();
      return { during, after: countOthers(web, writer) };
    },
    expected: { during: 0, after: 1 },
    differences: {
      StatefulSet: {
        expected: { during: 0, after: 0 },
        reason: "a pod with a stable name is never replaced on a guess",
        doc: "docs/kubernetes/storage.md#one-writer-at-a-time",
      },
    },
  },
  {
    situation: "with fewer than three voters, its replacement waits until its node is removed",
    run: async (web) => {
      web.cluster.submit({ kind: "set_max_voters", maxVoters: 1 });
      const writer = await partitionWriter(web);
      web.run(600_000);
      const before = countOthers(web, writer);
      web.cluster.submit({ kind: "remove_node", nodeId: writer.nodeId });
      web.run();
      return { before, after: countOthers(web, writer) };
    },
    expected: { before: 0, after: 1 },
  },
]);

t.test(
  "a Compose writer has a lease only where a successor could overlap by accident",
  async (t) => {
    const perSlot = { file: { volumes: { data: { ...nfs, name: "data-{{.Task.Slot}}" } } } };
    const cases: Record<string, readonly [Settings, number | undefined]> = {
      "one replica": [{}, 25_000],
      "a shared host path": [
        {
          service: {
            volumes: [{ type: "bind", source: "/mnt/a", target: "/a", "x-shared": true }],
          },
        },
        25_000,
      ],
      "a volume for each replica": [{ ...perSlot, replicas: 2 }, 25_000],
      "several replicas": [{ replicas: 2 }, undefined],
      "a reader": [{ service: { volumes: ["data:/data:ro"] } }, undefined],
      "fence: false": [{ service: { "x-failover": { fence: false } } }, undefined],
      "start-first": [{ deploy: { update_config: { order: "start-first" } } }, undefined],
      "keep-original": [{ service: { "x-failover": { reconnect: "keep-original" } } }, undefined],
    };
    for (const [name, [settings, leaseMs]] of Object.entries(cases)) {
      await using api = await KubeHarness.start();
      const web = new Workload("Compose", api);
      const writer = await partitionWriter(web, settings);
      t.equal(leaseOfTask(web.cluster.state, writer), leaseMs, name);
      web.cluster.run(20_000);
      const isReplaced = countOthers(web, writer) === (settings.replicas ?? 1);
      t.equal(isReplaced, leaseMs === undefined, `${name}: replaced at once`);
    }
  },
);

t.test("a writer that no other node could run keeps running without a quorum", async (t) => {
  await using api = await KubeHarness.start();
  const web = new Workload("Compose", api);
  const writer = await partitionWriter(web, { service: { "x-machines": ["n2"] } });
  t.equal(leaseOfTask(web.cluster.state, writer), undefined);
  const alerts = new AlertHarness(web.cluster);
  alerts.run(60_000);
  t.match(alerts.texts().join(), /only n2, which is unreachable, could run it/);
});

t.test("a host path counts once its node has found it on a file server", async (t) => {
  await using api = await KubeHarness.start();
  const web = new Workload("Compose", api);
  const { cluster } = web;
  for (const node of cluster.state.nodes.keys())
    cluster.disks.set(`${node}:/mnt/db`, { shareId: networkShareId });
  await web.deploy({ service: { volumes: ["/mnt/db:/data"] } });
  const [writer] = web.serving();
  assert(writer !== undefined, "the writer runs");
  const claims = [{ name: "/mnt/db", hasData: true, shareId: networkShareId }];
  cluster.submit({ kind: "claim_storage", taskId: writer.id, claims });
  cluster.submit({ kind: "record_lease", taskId: writer.id, leaseMs: 25_000 });
  cluster.setMember(writer.nodeId, "failed");
  cluster.run(25_000);
  t.equal(countOthers(web, writer), 0);
  web.run();
  t.equal(countOthers(web, writer), 1);
});

t.test(
  "a writer without a lease is awaited through any deploy, except one that declines",
  async (t) => {
    await using api = await KubeHarness.start();
    const web = new Workload("Compose", api);
    web.cluster.submit({ kind: "set_max_voters", maxVoters: 1 });
    const writer = await partitionWriter(web);
    const alerts = new AlertHarness(web.cluster);
    alerts.run(60_000);
    const remedy = new RegExp(`skein node rm --force ${writer.nodeId}.*fence: false`);
    t.match(alerts.texts().join(), remedy);
    // The writer's node does not learn that it now needs a lease.
    web.cluster.submit({ kind: "set_max_voters", maxVoters: 3 });
    await web.deploy({ image: "web:2" });
    t.equal(countOthers(web, writer), 0, "an update");
    web.cluster.submit({ kind: "remove_services", services: [web.key] });
    await web.deploy();
    t.equal(countOthers(web, writer), 0, "down and up");
    await web.deploy({ service: { "x-failover": { fence: false } } });
    t.equal(countOthers(web, writer), 1);
  },
);
