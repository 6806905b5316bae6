// An alert ends only on evidence of recovery, or when a user removes its object.

import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { nodeWarning } from "../../../src/model/reasons/warning.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, web } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "./alert-harness.ts";

const mode = { kind: "replicated", replicas: 1 } as const;
const crashing = {
  restarts: 5,
  message: 'The container exited (exit code 3). It printed last: "hunter2".',
};

function deploy() {
  const world = new FakeCluster(["n1", "n2", "n3"], {
    behaviourOf: (image) => (image === "bad:1" ? "fails" : "serves"),
  });
  const harness = new AlertHarness(world);
  world.put({ mode });
  harness.record(10);
  const set = (status: Partial<TaskStatus>) => {
    for (const { id } of world.running()) world.setStatus(id, status);
  };
  return { world, harness, set };
}

t.test("a node's warning lasts until its restarted daemon has had time to find it", async (t) => {
  const { world, harness } = deploy();
  const warnings = [nodeWarning("unknown", "a hook printed hunter2")];
  harness.reportOverrides.set("n3", { warnings });
  t.strictSame(harness.record(3), ["node_warning"], "once, although the record has another id");
  const sinceMs = harness.query()[0]?.sinceMs;
  world.setMember("n3", "failed");
  t.strictSame(harness.record(90), ["node_lost,node_warning"]);
  harness.reportOverrides.clear();
  harness.restartDaemons();
  t.strictSame(harness.record(30), ["node_warning"]);
  harness.reportOverrides.set("n3", { warnings });
  harness.record(60);
  t.equal(harness.query()[0]?.sinceMs, sinceMs);
  harness.reportOverrides.clear();
  t.strictSame(harness.query(), [], "without a restart it ends at once");
});

t.test("a full disk lasts until it is measured again, or its node is removed", async (t) => {
  const { world, harness } = deploy();
  const usage = { cpuMillis: 0, memoryBytes: 0, diskBytes: 93, diskCapacityBytes: 100 };
  harness.reportOverrides.set("n3", { usage });
  harness.record(1);
  harness.reportOverrides.clear();
  t.strictSame(harness.record(90), ["disk_full"]);
  world.submit({ kind: "remove_node", nodeId: nodeId("n3") });
  t.strictSame(harness.record(1), [""]);
  t.equal(world.state.alerts, undefined);
});

t.test("a node that has just started shows the alerts before it has any report", async (t) => {
  const { world, harness, set } = deploy();
  set({ ...crashing, sinceMs: world.now });
  world.setMember("n3", "failed");
  harness.record(2);
  harness.inputOverrides = {
    state: decodeState(encodeState(world.state)).state,
    observations: { members: new Map(), reports: new Map() },
    startedAtMs: world.now,
  };
  t.strictSame(
    harness.query().map(({ reason }) => reason),
    ["node_lost", "crash_loop"],
  );
  t.notMatch(JSON.stringify(world.state.alerts), "hunter2", "records hold no output");
});

t.test("a task that a restarted daemon presumes healthy has not recovered yet", async (t) => {
  const { harness, set } = deploy();
  set({ health: "unhealthy", message: "No database." });
  harness.record(2);
  harness.restartDaemons();
  set({ health: "healthy" });
  t.strictSame(harness.record(50), ["unhealthy"]);
  t.equal(harness.record(15).at(-1), "");
});

t.test("a service that is created again inherits no alert", async (t) => {
  const { world, harness, set } = deploy();
  set({ ...crashing, sinceMs: world.now });
  t.strictSame(harness.record(2), ["crash_loop"]);
  world.submit({ kind: "remove_services", services: [web] });
  world.put({ mode });
  t.strictSame(harness.record(5), [""]);
});

t.test("a rolled-back update does not expire, and costs no further log entries", async (t) => {
  const { world, harness } = deploy();
  const update = { ...serviceSpec().update, failureAction: "rollback" } as const;
  world.put({ mode, update, template: template({ image: "bad:1" }) });
  harness.record(40);
  const records = world.state.alerts;
  world.advance(7 * 86_400_000);
  t.strictSame(harness.record(2), ["update_rolled_back"]);
  t.equal(world.state.alerts, records);
  world.put({ mode, update, template: template({ image: "web:2" }) });
  t.strictSame(harness.record(10), [""]);
});

t.test("healthy replicas say nothing about a failing one that awaits its successor", async (t) => {
  const { world, harness } = deploy();
  world.scale(3);
  harness.record(30);
  const [task] = world.running();
  if (task === undefined) throw new Error("expected a task");
  world.setStatus(task.id, { ...crashing, sinceMs: world.now });
  harness.record(2);
  const tasks = new Map(world.state.tasks);
  tasks.delete(task.id);
  harness.inputOverrides = { state: { ...world.state, tasks } };
  t.equal(harness.query()[0]?.reason, "crash_loop");
});

t.test("a clock that is behind does not make a crashing task look stable", async (t) => {
  const { world, harness, set } = deploy();
  set({ ...crashing, sinceMs: world.now });
  harness.record(2);
  set({ restarts: 6, message: "", sinceMs: world.now - 25_000 });
  t.strictSame(harness.record(8), ["crash_loop"]);
  t.equal(harness.record(5).at(-1), "");
});
