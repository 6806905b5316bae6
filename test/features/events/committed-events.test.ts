import t from "tap";
import {
  deriveCommittedEvents,
  eventReasons,
  formatEventObject,
} from "../../../src/features/events/index.ts";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  emptyClusterState,
  type Task,
} from "../../../src/model/state/index.ts";
import {
  bootstrap,
  clusterNode,
  clusterOf,
  serviceSpec,
  task,
  template,
  updateTasks,
} from "../../builders.ts";

/** Applies commands, and returns their events, except those of releases, as "REASON OBJECT: message". */
function eventLines(
  commands: readonly Command[],
  from: ClusterState = emptyClusterState,
): string[] {
  let before = from;
  const lines: string[] = [];
  for (const command of commands) {
    const { state: after, outcome } = apply(before, before.index + 1, command);
    if (outcome.kind === "rejected") throw new Error(outcome.message);
    for (const event of deriveCommittedEvents({ before, after, command }, { timeMs: 5_000 })) {
      if (event.object.kind === "release") continue;
      lines.push(`${event.reason} ${formatEventObject(event.object)}: ${event.message}`);
    }
    before = after;
  }
  return lines;
}

const web = serviceKey("shop", "web");
const nowMs = 1_000;

function put(...specs: Parameters<typeof serviceSpec>[0][]): Command {
  return { kind: "put_services", specs: specs.map((spec) => serviceSpec(spec)), nowMs };
}

const one = { mode: { kind: "replicated", replicas: 1 } } as const;
const taskOn = (id: string, node: string, more: Partial<Task> = {}) =>
  task({ id: taskId(id), nodeId: nodeId(node), reason: "Fills a free slot.", ...more });

t.test("node and token commands produce their events", async (t) => {
  const token = {
    id: "t1",
    role: "node",
    secretHash: "0".repeat(64),
    expiresAtMs: 9_000,
    createdAtMs: 0,
  } as const;
  t.strictSame(
    eventLines([
      bootstrap,
      { kind: "put_token", token },
      { kind: "admit_node", node: clusterNode("n2"), tokenId: "t1", nowMs },
      { kind: "admit_node", node: clusterNode("n2"), nowMs },
      { kind: "admit_node", node: clusterNode("n2", { address: "n2:1" }), nowMs },
      { kind: "label_node", nodeId: nodeId("n2"), labels: { disk: "ssd" } },
      { kind: "set_eligibility", nodeId: nodeId("n2"), eligibility: "drain" },
      { kind: "set_eligibility", nodeId: nodeId("n2"), eligibility: "active" },
      { kind: "revoke_token", tokenId: "t1" },
      { kind: "set_max_voters", maxVoters: 3 },
      { kind: "recover", lost: [nodeId("n2")] },
    ]),
    [
      "ClusterCreated cluster: Cluster c1 was created.",
      "NodeJoined node/n1: n1 joined at n1:7946.",
      "TokenCreated cluster: Token t1 was created with role node.",
      "NodeJoined node/n2: n2 joined at n2:7946.",
      "NodeChanged node/n2: n2 at n2:7946 is now n2 at n2:1.",
      "NodeLabelled node/n2: Labels: disk is ssd.",
      "NodeDraining node/n2: Its tasks move to other nodes where they can.",
      "NodeDrained node/n2: No running tasks are assigned to it.",
      "NodeResumed node/n2: It accepts tasks again.",
      "TokenRevoked cluster: Token t1 was revoked.",
      "VoterLimitChanged cluster: The voter limit is now 3.",
      "NodeRemoved node/n2: n2 (n2:1) is no longer a member. It was removed to recover the quorum.",
    ],
  );
});

t.test(
  "creating, updating, scaling, rolling back and removing a service produce events",
  async (t) => {
    t.strictSame(
      eventLines(
        [
          put({}),
          put({}),
          put({ template: template({ image: "web:2" }) }),
          { kind: "scale_service", service: web, replicas: 5, nowMs },
          { kind: "roll_back_service", service: web, nowMs },
          { kind: "remove_services", services: [web] },
        ],
        clusterOf("n1"),
      ),
      [
        "ServiceCreated service/shop/web: Revision 1: image web:1, mode replicated, 3 replicas.",
        "ServiceUpdated service/shop/web: Revision 2: image web:1 -> web:2",
        "ServiceScaled service/shop/web: 3 -> 5 replicas.",
        "RollbackRequested service/shop/web: Revision 3 is revision 1 again.",
        "ServiceRemoved service/shop/web: shop/web was removed.",
      ],
    );
  },
);

t.test("secret environment values do not appear in events", async (t) => {
  const lines = eventLines(
    [
      put({ template: template({ environment: { DB_PASSWORD: "old-value" } }) }),
      put({ template: template({ environment: { DB_PASSWORD: "new-value" } }) }),
    ],
    clusterOf("n1"),
  );
  t.match(lines[1], /ServiceUpdated .*environment DB_PASSWORD changed/);
  t.notMatch(lines.join(), /old-value|new-value/);
});

t.test("a task's events give its placement reason, and its move after a node loss", async (t) => {
  const lines = eventLines(
    [
      put(one),
      updateTasks({ create: [taskOn("a", "n1", { placement: "n1 has 0 of this service." })] }),
      updateTasks({
        stop: [{ id: taskId("a"), reason: "Its node was lost." }],
        create: [taskOn("b", "n2", { reason: "Replaces the task on n1, which was lost." })],
      }),
      updateTasks({ stop: [{ id: taskId("b"), reason: "Scaled down to 0 replicas." }] }),
    ],
    clusterOf("n1", "n2"),
  );
  t.strictSame(lines.slice(1), [
    "Placed task/shop/web.1: Fills a free slot. n1 has 0 of this service.",
    "Stopping task/shop/web.1: Its node was lost.",
    "Moved task/shop/web.1: From n1 to n2. Replaces the task on n1, which was lost.",
    "Stopping task/shop/web.1: Scaled down to 0 replicas.",
  ]);
});

t.test("a replica that returns after scaling is Placed, not Moved", async (t) => {
  const lines = eventLines(
    [
      put({}),
      updateTasks({ create: [taskOn("a", "n1", { slot: 3 })] }),
      { kind: "scale_service", service: web, replicas: 2, nowMs },
      updateTasks({ stop: [{ id: taskId("a"), reason: "Scaled down to 2 replicas." }] }),
      { kind: "scale_service", service: web, replicas: 3, nowMs },
      updateTasks({ create: [taskOn("b", "n2", { slot: 3 })] }),
    ],
    clusterOf("n1", "n2"),
  );
  t.match(lines.at(-1), /^Placed task\/shop\/web\.3/);
});

t.test("a global service's task is named after its node", async (t) => {
  const lines = eventLines(
    [put({ mode: { kind: "global" } }), updateTasks({ create: [taskOn("a", "n1")] })],
    clusterOf("n1"),
  );
  t.match(lines[1], /^Placed task\/shop\/web\.n1/);
});

t.test("a failed rollout's event gives the cause of its rollback or pause", async (t) => {
  const failing = [
    put(one),
    updateTasks({ create: [taskOn("a", "n1")] }),
    put({ ...one, template: template({ image: "web:bad" }) }),
    updateTasks({ create: [taskOn("b", "n1", { revision: 2 })] }),
    updateTasks({ stop: [{ id: taskId("b"), reason: "Failed: exit code 3." }] }),
  ];
  const rolledBack = eventLines(
    [...failing, updateTasks({ rollouts: [{ service: web, state: "rolled_back" }] })],
    clusterOf("n1"),
  );
  t.equal(
    rolledBack.at(-1),
    "RolledBack service/shop/web: Revision 2 failed: web.1: Failed: exit code 3. Revision 3 is revision 1 again.",
  );
  const paused = eventLines(
    [...failing, updateTasks({ rollouts: [{ service: web, state: "paused" }] })],
    clusterOf("n1"),
  );
  t.equal(
    paused.at(-1),
    "RolloutPaused service/shop/web: Revision 2 goes no further: web.1: Failed: exit code 3.",
  );
});

t.test("pausing, resuming and promoting a rollout produce events", async (t) => {
  const steer = (action: "pause" | "resume"): Command => {
    return { kind: "steer_rollout", service: web, action, nowMs };
  };
  const canary = (promoted?: number): Command =>
    updateTasks({
      rollouts: [
        promoted === undefined
          ? { service: web, state: "paused", cause: "canary" }
          : { service: web, state: "normal", promoted },
      ],
    });
  const updated = [
    put(one),
    updateTasks({ create: [taskOn("a", "n1")] }),
    put({ ...one, template: template({ image: "web:2" }) }),
  ];
  const lines = eventLines(
    [...updated, steer("pause"), steer("resume"), canary(), canary(2)],
    clusterOf("n1"),
  );
  t.strictSame(
    lines.slice(3).map((line) => line.replace(" service/shop/web", "")),
    [
      "RolloutHalted: The rollout of revision 2 was paused. Resume it with: skein rollout resume shop/web",
      "RolloutResumed: The rollout of revision 2 was resumed.",
      "CanaryWaits: Revision 2 is waiting after its canary. Resume it with: skein rollout resume shop/web",
      "CanaryProven: The canary of revision 2 was promoted; the rollout continues.",
      "RolloutResumed: The rollout of revision 2 was resumed.",
    ],
  );
});

t.test("a blue-green switch produces one TrafficMoved event", async (t) => {
  const strategy = { kind: "blue-green", keepMs: 1_000 } as const;
  const blueGreen = { ...one, update: { ...serviceSpec().update, strategy } };
  const lines = eventLines(
    [
      put(blueGreen),
      put({ ...blueGreen, template: template({ image: "web:2" }) }),
      updateTasks({ traffic: [{ service: web, revision: 2, atMs: nowMs }] }),
    ],
    clusterOf("n1"),
  );
  t.equal(lines.at(-1), "TrafficMoved service/shop/web: All requests go to revision 2.");
  t.equal(lines.filter((line) => line.startsWith("TrafficMoved")).length, 1);
});

t.test("RolledOut is emitted when the last outdated task is deleted", async (t) => {
  const lines = eventLines(
    [
      put(one),
      updateTasks({ create: [taskOn("a", "n1")] }),
      put({ ...one, template: template({ image: "web:2" }) }),
      updateTasks({ create: [taskOn("b", "n1", { revision: 2 })] }),
      updateTasks({ stop: [{ id: taskId("a"), reason: "Replaced by revision 2." }] }),
      updateTasks({ forget: [taskId("a")] }),
    ],
    clusterOf("n1"),
  );
  t.strictSame(lines.slice(-2), [
    "Stopping task/shop/web.1: Replaced by revision 2.",
    "RolledOut service/shop/web: All tasks (1) are at revision 2 and serving.",
  ]);
});

t.test("job runs and schedule changes produce events", async (t) => {
  const schedule = {
    cron: "* * * * *",
    timezone: "UTC",
    overlap: "forbid",
    isSuspended: false,
  } as const;
  const job = { mode: { kind: "replicated-job", replicas: 1 }, schedule } as never;
  const run = { revision: 1, startedAtMs: nowMs, message: "" } as const;
  const changes = (...list: readonly object[]) =>
    updateTasks({ runs: list.map((change) => ({ service: web, change })) as never });
  const lines = eventLines(
    [
      put(job),
      changes({
        kind: "start",
        run: { ...run, number: 1, trigger: "schedule", dueAtMs: 60_000, state: "active" },
      }),
      changes({
        kind: "start",
        run: {
          ...run,
          number: 2,
          trigger: "schedule",
          dueAtMs: 120_000,
          state: "skipped",
          message: "Run 1 was still going on.",
        },
      }),
      changes({ kind: "end", number: 1, state: "failed", atMs: nowMs, message: "exit code 4" }),
      { kind: "suspend_schedule", service: web, isSuspended: true, nowMs },
      { kind: "suspend_schedule", service: web, isSuspended: false, nowMs },
      { kind: "trigger_job", service: web, nowMs },
      changes({ kind: "end", number: 3, state: "succeeded", atMs: nowMs, message: "" }),
    ],
    clusterOf("n1"),
  );
  t.strictSame(
    lines.slice(1).map((line) => line.replace(" service/shop/web", "")),
    [
      "RunStarted: Run 1 started (on schedule).",
      "RunSkipped: Run 2: Run 1 was still going on. If this recurs, check the job's schedule.",
      "RunFailed: Run 1: exit code 4",
      "ScheduleSuspended: No runs start until it is resumed.",
      "ScheduleResumed: Runs that were due while it was suspended are skipped.",
      "RunStarted: Run 3 started (manually).",
      "RunSucceeded: Run 3: succeeded.",
    ],
  );
});

t.test("removing a node stops its tasks, and a drain finishes with its last task", async (t) => {
  const lines = eventLines(
    [
      put(one),
      updateTasks({ create: [taskOn("a", "n1")] }),
      { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" },
      updateTasks({ stop: [{ id: taskId("a"), reason: "Its node is draining." }] }),
      { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "active" },
      updateTasks({ create: [taskOn("b", "n2")] }),
      { kind: "remove_node", nodeId: nodeId("n2") },
    ],
    clusterOf("n1", "n2"),
  ).map((line) => line.split(":")[0]);
  t.strictSame(lines.slice(2), [
    "NodeDraining node/n1",
    "NodeDrained node/n1",
    "Stopping task/shop/web.1",
    "NodeResumed node/n1",
    "Moved task/shop/web.1",
    "NodeRemoved node/n2",
    "Stopping task/shop/web.1",
  ]);
});

t.test("an entry's events are deterministic, and truncated with EventsLost", async (t) => {
  const before = apply(clusterOf("n1"), 2, put({ mode: { kind: "replicated", replicas: 9_999 } }));
  const create = Array.from({ length: 2_500 }, (_, i) => taskOn(`t${i}`, "n1", { slot: i + 1 }));
  const command = updateTasks({ create });
  const { state: after } = apply(before.state, 3, command);
  const step = { before: before.state, after, command };
  const events = deriveCommittedEvents(step, { timeMs: 1 });
  t.strictSame(deriveCommittedEvents(step, { timeMs: 1 }), events);
  t.equal(events.length, 2_001);
  t.match(events.at(-1), { reason: "EventsLost", message: /^500 more/, by: "log", index: 3 });
  t.equal(new Set(events.map(({ sequence }) => sequence)).size, events.length);
});

t.test("an entry that changes nothing produces no event", async (t) => {
  t.strictSame(eventLines([put({}), put({})], clusterOf("n1")).length, 1);
  t.ok(Object.keys(eventReasons).every((reason) => /^[A-Z][A-Za-z]+$/.test(reason)));
});

t.test("a revision that fails before it has a task does not blame its tasks", async (t) => {
  const lines = eventLines([
    put({}),
    put({ template: template({ image: "web:2" }) }),
    updateTasks({ rollouts: [{ service: web, state: "paused" }] }),
  ]);
  t.match(lines.at(-1), "Revision 2 goes no further: no new task was started.");
});
