import t from "tap";
import { AlertTracker } from "../../../src/features/notifications/alert-tracker.ts";
import {
  acknowledge,
  dueNotices,
  recordChanges,
} from "../../../src/features/notifications/outbox.ts";
import { toPublicAlert } from "../../../src/features/notifications/public-alert.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { nodeWarning } from "../../../src/model/reasons/warning.ts";
import type { OutboxEntry } from "../../../src/model/state/automation/receiver.ts";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { n1, n2 } from "../replication/planner/planned-cluster.ts";
import { publicAlert } from "./alerts.ts";

class Scenario {
  readonly world = new FakeCluster(["n1", "n2", "n3"]);
  readonly harness = new AlertHarness(this.world);
  tracker = new AlertTracker();
  outbox: readonly OutboxEntry[] = [];

  constructor() {
    this.world.put();
    this.harness.run(10_000);
  }

  setTasks(status: Partial<TaskStatus>): void {
    for (const { id } of this.world.running())
      this.world.setStatus(id, { sinceMs: this.world.now, ...status });
  }

  /** Returns what is sent in that time. The scheduler does not run. */
  run(seconds: number): readonly string[] {
    return Array.from({ length: seconds / 5 }).flatMap(() => {
      this.world.now += 5_000;
      const changes = this.tracker.update(this.harness.inputs, this.outbox, this.world.now);
      const recorded = recordChanges(this.outbox, changes);
      const notices = dueNotices(recorded);
      this.outbox = acknowledge(recorded, notices);
      return notices.map(({ reason, endedMs }) => (endedMs ? `end of ${reason}` : reason));
    });
  }
}

const healthy = { phase: "running", health: "healthy", message: "" } as const;
const unhealthy = { ...healthy, health: "unhealthy", message: "hunter2 is wrong" } as const;
const crashing = {
  ...healthy,
  phase: "starting",
  restarts: 5,
  message: 'The container exited (exit code 3). It printed last: "hunter2".',
} as const;

t.test("a short problem is not sent, and a flapping one is sent once", async (t) => {
  const scenario = new Scenario();
  const run = (status: Partial<TaskStatus>, seconds: number) => {
    scenario.setTasks(status);
    return scenario.run(seconds);
  };
  t.strictSame([...run(unhealthy, 5), ...run(healthy, 60)], []);
  t.strictSame(run(crashing, 15), ["crash_loop"]);
  t.strictSame([...run(healthy, 25), ...run(unhealthy, 60), ...run(healthy, 25)], []);
  t.strictSame(scenario.run(15), ["end of crash_loop"]);
  t.ok(scenario.tracker.isIdle);
});

t.test("a new leader resolves nothing while it lacks the reports", async (t) => {
  const scenario = new Scenario();
  const { world, harness } = scenario;
  scenario.setTasks(crashing);
  world.setMember("n3", "failed");
  t.strictSame(scenario.run(15), ["node_lost", "crash_loop"]);
  scenario.tracker = new AlertTracker();
  scenario.setTasks(healthy);
  world.setMember("n3", "alive");
  harness.inputOverrides = { observations: { ...world.observations, reports: new Map() } };
  t.strictSame(scenario.run(120), []);
  harness.inputOverrides = {};
  t.strictSame(scenario.run(40), ["end of node_lost", "end of crash_loop"]);
});

t.test("a node's warning is sent with its description, not its text", async (t) => {
  const scenario = new Scenario();
  const warnings = [nodeWarning("isolation_unenforced", "nft printed hunter2")];
  scenario.harness.reportOverrides.set("n2", { warnings });
  t.strictSame(scenario.run(30), ["node_warning"]);
  t.match(JSON.stringify(scenario.outbox), "The node cannot enforce network isolation.");
  t.notMatch(JSON.stringify(scenario.outbox), "hunter2");
});

t.test("a task that waits for the node with its data is sent with that cause", async (t) => {
  const scenario = new Scenario();
  const { world, harness } = scenario;
  const mounts = [{ kind: "volume" as const, source: "data", target: "/data", readOnly: false }];
  const mode = { kind: "replicated", replicas: 1 } as const;
  world.put({ name: "db", mode, template: template({ mounts }) });
  harness.run(10_000);
  const [task] = world.running(serviceKey("shop", "db"));
  const node = task && world.state.nodes.get(task.nodeId)?.name;
  assert(node !== undefined, "db runs");
  world.setMember(node, "failed");
  harness.run(120_000);
  scenario.run(30);
  t.equal(
    scenario.outbox.find(({ reason }) => reason === "no_place")?.summary,
    `Its task is pending: the data of volume data is on ${node}, which is unreachable.`,
  );
});

t.test("neither a task's output nor the cause of an unlisted reason is sent", async (t) => {
  for (const status of [crashing, unhealthy]) {
    const scenario = new Scenario();
    scenario.setTasks(status);
    t.equal(scenario.run(15).length, 1);
    const alerts = scenario.harness.alerts();
    t.match(alerts[0]?.cause, "hunter2");
    const unlisted = alerts.map((each) =>
      toPublicAlert({ ...each, id: each.cause, reason: "job_failed" }),
    );
    t.notMatch(JSON.stringify([scenario.outbox, unlisted]), "hunter2");
  }
});

function resolvesVolumeAlert({ facts }: OperatedCluster, reason: string): boolean {
  const tracker = new AlertTracker();
  const open = [publicAlert("data", { reason, object: "volume/data" })];
  return [0, 50_000].some((ms) =>
    tracker.update({ ...facts, nowMs: 200_000 + ms }, open, ms).ended.has("data"),
  );
}

t.test("a degraded volume is not resolved during a standby's first copy", async (t) => {
  const cluster = new OperatedCluster().protect();
  t.ok(resolvesVolumeAlert(cluster, "volume_degraded"));
  cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] });
  cluster.reportPool(n2, { newest: undefined });
  t.notOk(resolvesVolumeAlert(cluster, "volume_degraded"));
});

t.test("removing a volume's primary resolves none of its alerts", async (t) => {
  const cluster = new OperatedCluster().protect();
  t.ok(resolvesVolumeAlert(cluster, "failover_unavailable"));
  cluster.commit({ kind: "remove_node", nodeId: n1 });
  t.notOk(resolvesVolumeAlert(cluster, "failover_unavailable"));
});
