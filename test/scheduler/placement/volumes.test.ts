import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../fake-cluster.ts";
import { lost, type Nodes, notOn, planSteps } from "../plan-fixture.ts";

const data: MountSpec = { kind: "volume", source: "data", target: "/data", readOnly: false };

function running(mount: MountSpec, replicas = 1): FakeCluster {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put({
    mode: { kind: "replicated", replicas },
    template: template({ mounts: [mount] }),
    // Each replica gets a copy of its own.
    ...(replicas > 1 && { placement: { constraints: [], maxReplicasPerNode: 1 } }),
  });
  cluster.run(10_000);
  return cluster;
}

const lockOn = (...nodes: readonly string[]) => ({
  id: "one",
  holder: nodeId("n3"),
  volumes: ["data"],
  nodes: nodes.map(nodeId),
  purpose: "copied",
});

t.test(
  "a network volume pins a task to no node, but a plugin's does unless declared shared",
  async (t) => {
    const plugin = { driver: { name: "far", options: {} } };
    for (const [more, node] of [
      [{ driver: { name: "local", options: { type: "nfs", device: ":/a" } } }, "n2"],
      [{ ...plugin, isShared: true }, "n2"],
      [plugin, "n1"],
    ] as const) {
      const cluster = running({ ...data, ...more });
      cluster.setMember("n1", "failed");
      cluster.run(45_000);
      t.strictSame(cluster.perNode(), { [node]: 1 });
    }
  },
);

t.test("a task is placed on the node that has its external volume", async (t) => {
  const web = { template: { mounts: [data] }, volumes: { data: { isExternal: true } as const } };
  const reporting = (isThere: boolean) => ({ report: { volumes: [{ name: "data", isThere }] } });
  const steps = (nodes: Nodes, more = {}) =>
    planSteps({ ...web, replicas: 1, ...more }, {}, { n1: reporting(false), ...nodes });
  t.strictSame(steps({ n2: reporting(true), n3: lost }), ["start web.1 r1 on n2"]);
  t.strictSame(steps({}), [], "it waits for a node that has not reported");
  t.strictSame(steps({ n2: { ...reporting(true), ...lost } }), [], "and for the one that has it");
  t.strictSame(steps({ n2: reporting(false) }), [], "and while no node has it");
  t.strictSame(steps({ n2: reporting(true) }, notOn("n2")), [], "or none that fits");
});

t.test("a lock stops the replica on its nodes, which then follows the data", async (t) => {
  const cluster = running(data, 2);
  const lock = lockOn("n2", "n3");
  cluster.submit({ kind: "lock_volumes", lock });
  cluster.run(10_000);
  t.strictSame(cluster.perNode(), { n1: 1 });
  t.strictSame(decodeState(encodeState(cluster.state)).state.volumeLocks, [lock]);
  const conflicting = apply(cluster.state, 1_000, {
    kind: "lock_volumes",
    lock: { ...lock, id: "two" },
  });
  t.match(conflicting.outcome, { code: "conflict" });
  cluster.submit({ kind: "unlock_volumes", id: "one", home: nodeId("n3") });
  cluster.run(5_000);
  t.strictSame(cluster.perNode(), { n1: 1, n3: 1 });
  const late = apply(cluster.state, 1_000, {
    kind: "unlock_volumes",
    id: "one",
    home: nodeId("n2"),
  });
  t.match(late.outcome, { code: "stale" }, "the location cannot move without the lock");
});

t.test(
  "after a lock, a replica returns to its own slot although a lower one is free",
  async (t) => {
    const cluster = running(data, 2);
    for (const { id, slot } of cluster.running()) if (slot === 1) cluster.fail(id);
    cluster.scale(1);
    cluster.run(700_000, undefined, 10_000);
    t.strictSame(cluster.perNode(), { n2: 1 });
    cluster.submit({ kind: "lock_volumes", lock: lockOn("n2") });
    cluster.run(10_000);
    t.strictSame(cluster.perNode(), {});
    cluster.submit({ kind: "unlock_volumes", id: "one" });
    cluster.run(5_000);
    t.strictSame(cluster.perNode(), { n2: 1 });
  },
);

t.test("a node that reports a task's directory is preferred", async (t) => {
  const mounts: MountSpec[] = [{ ...data, kind: "bind", source: "/srv" }];
  const n1 = { report: { volumes: [{ name: "/srv", isThere: false }] } };
  const n2 = { report: { volumes: [{ name: "/srv", isThere: true }] } };
  t.strictSame(planSteps({ replicas: 1, template: { mounts } }, {}, { n1, n2 }), [
    "start web.1 r1 on n2",
  ]);
});
