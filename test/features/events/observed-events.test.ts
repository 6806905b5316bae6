import t from "tap";
import {
  MemberWatch,
  PendingWatch,
  quorumEvent,
  raftStatusEvents,
  taskStatusEvents,
} from "../../../src/features/events/index.ts";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { withFailureCode } from "../../model/reasons/coded-status.ts";
import { uncoded } from "../../model/reasons/uncoded.ts";

const startedAtMs = 1_000;

function status(changes: Partial<TaskStatus> = {}): TaskStatus {
  return {
    taskId: taskId("a"),
    phase: "running",
    health: "none",
    restarts: 0,
    endpoints: [],
    hostPorts: [],
    message: "",
    sinceMs: 2_000,
    containerId: "0123456789abcdef",
    ...changes,
  };
}

const fieldsFor = (id: string) => ({ object: { kind: "task", name: "web.1", id }, node: "n1" });

function eventLines(...steps: readonly (TaskStatus | undefined)[]): string[] {
  let before: readonly TaskStatus[] = [];
  return steps.flatMap((step) => {
    const after = step === undefined ? [] : [withFailureCode(step)];
    const drafts = taskStatusEvents(before, after, fieldsFor, { startedAtMs });
    before = after;
    return drafts.map(({ reason, message }) => `${reason}: ${message}`);
  });
}

t.test(
  "Unhealthy has the last probe result, Restarted the cause, and Healthy follows",
  async (t) => {
    const unhealthy = "The container is unhealthy: The command ended with exit code 7. no disk";
    t.strictSame(
      eventLines(
        status({ phase: "preparing", sinceMs: 1_500 }),
        status({ health: "starting" }),
        status({ health: "healthy" }),
        status({ health: "unhealthy", message: "The command ended with exit code 7. no disk" }),
        status({ phase: "preparing", restarts: 1, message: unhealthy, sinceMs: 3_000 }),
        status({ restarts: 1, health: "starting", message: unhealthy, sinceMs: 3_100 }),
        status({ restarts: 1, health: "healthy", message: unhealthy, sinceMs: 3_100 }),
      ),
      [
        "Started: Container 0123456789ab is running.",
        "Healthy: The health check passed.",
        "Unhealthy: The command ended with exit code 7. no disk",
        `Restarted: ${unhealthy}. Restart 1, at once.`,
        "Started: Container 0123456789ab is running.",
        "Healthy: The health check passed.",
      ],
    );
  },
);

t.test("Restarted has the exit code and backoff, and Failed the final cause", async (t) => {
  const message = "The container exited (exit code 3).";
  const waiting = { phase: "preparing", message, exitCode: 3, sinceMs: 3_000 } as const;
  t.strictSame(
    eventLines(
      status(),
      status({ ...waiting, restarts: 2, retryAtMs: 7_000 }),
      status({ restarts: 2, message, exitCode: 3, sinceMs: 7_000 }),
      status({ phase: "failed", restarts: 2, message, exitCode: 3, sinceMs: 8_000 }),
    ),
    [
      "Started: Container 0123456789ab is running.",
      `Restarted: ${message} Restart 2, in 4 s.`,
      "Started: Container 0123456789ab is running.",
      `Failed: ${message}`,
    ],
  );
});

t.test("Started notes a container that disappeared while the daemon was down", async (t) => {
  const from = (placedAtMs: number) => {
    const where = { ...fieldsFor("a"), placedAtMs };
    const [started] = taskStatusEvents([], [status()], () => where, { startedAtMs });
    t.notOk(started !== undefined && "placedAtMs" in started);
    return started?.message;
  };
  t.match(from(startedAtMs - 1), /running\. The task had no container when the daemon started\.$/);
  t.match(from(startedAtMs + 1), /running\.$/);
});

t.test("failed starts, completions and stops produce events", async (t) => {
  const message = "There is no image web:9.";
  t.strictSame(
    eventLines(
      status({ phase: "preparing" }),
      status({ phase: "preparing", restarts: 1, message, retryAtMs: 3_000, sinceMs: 2_000 }),
    ),
    [`StartFailed: ${message} Attempt 2, in 1 s.`],
  );
  const bare = status({ phase: "preparing", restarts: 1, message: "no such user" });
  t.strictSame(eventLines(status({ phase: "preparing" }), bare), [
    "StartFailed: no such user. Attempt 2, at once.",
  ]);
  const ended = { message: "The container exited (exit code 6).", exitCode: 6, retryAtMs: 3_000 };
  t.strictSame(
    eventLines(
      status({ phase: "preparing" }),
      status({ phase: "preparing", restarts: 1, sinceMs: 2_000, ...ended }),
    ),
    [`Restarted: ${ended.message} Restart 1, in 1 s.`],
    "a container that ran between two checks counts as started",
  );
  t.strictSame(eventLines(status(), status({ phase: "completed", exitCode: 0 }), undefined), [
    "Started: Container 0123456789ab is running.",
    "Completed: The task completed (exit code 0).",
  ]);
  t.strictSame(eventLines(status(), status({ phase: "stopping" }), undefined), [
    "Started: Container 0123456789ab is running.",
    "Stopped: The container has stopped.",
  ]);
  t.strictSame(eventLines(status({ phase: "stopping", startFailures: 2 }), undefined), [
    "Stopped: The task stopped before its container started.",
  ]);
});

t.test("an adopted container produces events only when it changes", async (t) => {
  const old = { sinceMs: 500, health: "starting" } as const;
  t.strictSame(eventLines(status(old), status({ ...old, health: "healthy" })), []);
  const proven = { ...old, sinceMs: 2_000, health: "healthy" } as const;
  t.strictSame(eventLines(status(old), status(proven)), [], "its first passing probe is no event");
  t.strictSame(eventLines(status(old), status({ ...proven, restarts: 1 })).slice(1), [
    "Started: Container 0123456789ab is running.",
    "Healthy: The health check passed.",
  ]);
  t.strictSame(eventLines(status({ phase: "completed", ...old })), []);
  t.strictSame(eventLines(status(old), status({ ...old, health: "unhealthy", message: "no" })), [
    "Unhealthy: no",
  ]);
});

t.test(
  "peer status changes are reported once, and an isolated node reports only itself",
  async (t) => {
    const state = clusterOf("n1", "n2", "n3");
    const members = (statuses: Readonly<Record<string, string>>, incarnation = 4) =>
      new Map(
        Object.entries({ n1: "alive", ...statuses }).map(([name, each]) => [
          nodeId(name),
          { status: each as "alive", incarnation },
        ]),
      );
    const watch = new MemberWatch(nodeId("n1"), members({ n2: "alive", n3: "alive" }));
    const next = (statuses: Readonly<Record<string, string>>) =>
      watch
        .changes(members(statuses), state)
        .map(({ reason, object, key }) => `${reason} ${object.name} ${key ?? "own"}`);
    t.strictSame(next({ n2: "suspect", n3: "alive" }), ["NodeSuspect n2 NodeSuspect/n2/4"]);
    t.strictSame(next({ n2: "suspect", n3: "alive" }), []);
    t.strictSame(next({ n2: "failed", n3: "alive" }), ["NodeFailed n2 NodeFailed/n2/4"]);
    t.strictSame(next({ n2: "failed", n3: "suspect" }), ["NodeIsolated n1 own"]);
    t.strictSame(next({ n2: "alive", n3: "alive" }), [
      "NodeConnected n1 own",
      "NodeAlive n2 NodeAlive/n2/4",
    ]);
    const newcomer = new MemberWatch(nodeId("n1"), members({}));
    const reasons = (status: string) =>
      newcomer.changes(members({ n2: status, n3: status }), state).map(({ reason }) => reason);
    t.strictSame(
      reasons("suspect"),
      [],
      "a joining node is not isolated while its peers are only suspect",
    );
    t.strictSame(reasons("failed"), ["NodeIsolated"]);
  },
);

t.test("a daemon restart during an upgrade is not described as a failure", async (t) => {
  const n2 = (status: "alive" | "failed") => new Map([[nodeId("n2"), { status, incarnation: 1 }]]);
  const eventLines = (isUpgrading: boolean) => {
    const watch = new MemberWatch(nodeId("n1"), n2("alive"));
    return (["failed", "alive"] as const)
      .flatMap((status) => watch.changes(n2(status), clusterOf("n1", "n2"), () => isUpgrading))
      .map(({ message }) => message)
      .join("\n");
  };
  t.match(eventLines(true), /^n2 .*an upgrade restarts its daemon.*\nn2 is reachable again\.$/);
  t.match(eventLines(false), /^n2 .*was marked failed.*\nn2 is reachable again\.$/);
});

t.test(
  "a starting node reports the members that it never reaches, but not the others",
  async (t) => {
    const unseen = { status: "suspect", incarnation: 0 } as const;
    const [n2, n3] = [nodeId("n2"), nodeId("n3")];
    const watch = new MemberWatch(nodeId("n1"), new Map([n2, n3].map((node) => [node, unseen])));
    const later = new Map([
      [n2, { status: "alive", incarnation: 1 }],
      [n3, { status: "failed", incarnation: 0 }],
    ] as const);
    const keys = watch.changes(later, clusterOf("n1", "n2", "n3")).map(({ key }) => key);
    t.strictSame(keys, ["NodeFailed/n3/0"]);
  },
);

t.test("an admitted node is not reported down before its first contact", async (t) => {
  const state = clusterOf("n1", "n2");
  const watch = new MemberWatch(nodeId("n1"), new Map());
  const reasons = ["failed", "failed", "alive", "suspect"].map((status) => {
    const members = new Map([[nodeId("n2"), { status: status as "alive", incarnation: 1 }]]);
    return watch.changes(members, state).map(({ reason }) => reason);
  });
  t.strictSame(reasons, [[], [], [], ["NodeSuspect"]]);
});

t.test(
  "voters emit identical leader and voter events, and each node its own quorum events",
  async (t) => {
    const state = clusterOf("n1", "n2", "n3");
    const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
    const before = { leader: n1, term: 3, voters: [n1] };
    const after = { leader: n2, term: 4, voters: [n2, n1] };
    const drafts = raftStatusEvents(before, after, { self: n1, state });
    t.strictSame(
      drafts.map(({ reason, message }) => `${reason}: ${message}`),
      ["LeaderChanged: n2 is the leader for term 4.", "VotersChanged: Voters are now n1, n2."],
    );
    t.strictSame(raftStatusEvents(before, after, { self: n2, state }), drafts);
    t.strictSame(raftStatusEvents(before, after, { self: n3, state }), []);
    t.strictSame(raftStatusEvents(after, after, { self: n1, state }), []);
    t.equal(quorumEvent(false, { self: n1, state }).reason, "QuorumLost");
  },
);

t.test("a pending task is reported once, even when the numbers in its reason change", async (t) => {
  const pending = (slot: number, message: string, code = "insufficient_cpu") => ({
    service: serviceKey("shop", "web"),
    slot,
    cause: "unplaceable" as const,
    ...uncoded(message),
    nodes: [{ nodeName: "n1", code }],
  });
  const watch = new PendingWatch();
  matchWhole(t, watch.changes([pending(1, "n1: 0.5 needed"), pending(2, "n1: 0.5 needed")]), [
    {
      reason: "Pending",
      object: { name: "web.1" },
      message: "n1: 0.5 needed (And 1 more of this service.)",
    },
  ]);
  t.strictSame(watch.changes([pending(1, "n1: 0.4 needed")]), []);
  t.equal(watch.changes([pending(1, "n1: drained", "draining")]).length, 1);
  t.strictSame(watch.changes([]), []);
  t.equal(
    watch.changes([pending(1, "n1: drained", "draining")]).length,
    1,
    "a recurrence is reported again",
  );
  const globalReplica = { ...pending(1, "n1: 0.5 needed"), nodeName: "n1" };
  matchWhole(
    t,
    watch.changes([globalReplica]),
    [{ object: { name: "web.n1" } }],
    "a global task is named after its node",
  );
});

t.test("a container that exits between two checks has one Started event", async (t) => {
  const reasonsOf = (...steps: readonly TaskStatus[]) =>
    eventLines(...steps).map((line) => line.split(":")[0]);
  const preparing = status({ phase: "preparing" });
  const completed = status({ phase: "completed", exitCode: 0 });
  const stopping = status({ phase: "stopping", exitCode: 0 });
  t.strictSame(reasonsOf(preparing, completed), ["Started", "Completed"]);
  t.strictSame(reasonsOf(preparing, stopping, completed), ["Started", "Completed"]);
  t.strictSame(reasonsOf(preparing, status(), completed), ["Started", "Completed"]);
  t.strictSame(reasonsOf(preparing, status({ phase: "failed" })), ["Failed"]);
});
