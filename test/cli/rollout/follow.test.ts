import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type {
  Change,
  EventsView,
  PendingView,
  ServiceView,
  TaskView,
  WhyView,
} from "../../../src/api/contract/index.ts";
import { drainNode } from "../../../src/cli/commands/cluster/node.ts";
import { controlServices } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { awaitRollout } from "../../../src/cli/commands/deploy/rollout.ts";
import { followRollout } from "../../../src/cli/rollout/follow.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { QuorumWatch } from "../../../src/client/rollout/quorum-watch.ts";
import { waitUntilGone, waitUntilStopped } from "../../../src/client/rollout/wait-until-gone.ts";
import { serviceSpec } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { nodeDetail, quietSession, serviceView, statusWith, taskView } from "../views.ts";

/** Builds a service whose only task is being updated. */
function service(overrides: Partial<ServiceView> = {}): ServiceView {
  return serviceView({ desired: 1, revision: 2, ...overrides });
}

const missingImage = {
  reason: "image_unavailable",
  message: "The image web:2 is not on this machine.",
  details: { image: "web:2" },
} as const;

const failures: EventsView = {
  events: [
    ...["Attempt 2, in 1 s.", "Attempt 3, in 2 s."].map((attempt) => ({
      ...failure("task/shop/web.1", `${missingImage.message} ${attempt}`),
      failure: missingImage,
    })),
    failure("service/shop/web", "Revision 2 failed: its new tasks failed."),
  ],
  unreachable: [],
  isCut: false,
};

function failure(object: string, message: string): EventsView["events"][number] {
  return {
    id: message,
    time: "1970-01-01T00:00:01.000Z",
    type: "Warning",
    reason: "StartFailed",
    object,
    objectId: null,
    namespace: "shop",
    service: "web",
    node: "n1",
    message,
    revision: 2,
    index: 7,
    isAgreed: false,
  };
}

/** Creates a session whose daemon returns these documents in order, by path. */
function sessionWith(
  responses: Readonly<Record<string, readonly unknown[]>>,
  streamDelayMs = 0,
): Session {
  let nowMs = 0;
  /** The number of status requests. The last status repeats. */
  let statusRequests = 0;
  const { "/v1/status": statuses = [statusWith({ hasQuorum: true })], ...others } = responses;
  const left = new Map(Object.entries(others).map(([path, documents]) => [path, [...documents]]));
  const client = createApiClient({
    send: async ({ path }) => {
      const plain = path.replace(/\?.*$/, "");
      const isStream = plain.startsWith("/v1/watch/");
      return {
        status: 200,
        lines: (async function* () {
          if (plain === "/v1/status") {
            yield JSON.stringify(statuses[Math.min(statusRequests, statuses.length - 1)]);
            statusRequests += 1;
            return;
          }
          if (isStream && streamDelayMs > 0) await sleep(streamDelayMs);
          const documents = left.get(plain) ?? [[]];
          const taken = isStream ? documents.splice(0) : documents.splice(0, 1);
          for (const document of taken) {
            nowMs += 6_000;
            yield JSON.stringify(document);
          }
        })(),
      };
    },
  });
  return quietSession(client, { now: () => nowMs });
}

const views = "/v1/watch/services";
const web = new Set(["web"]);
const update = { namespace: "shop", isUpdate: true };

t.test("resubmitting the revision that was rolled back to succeeds", async (t) => {
  const back = service({ rollout: "rolled_back", desired: 1, running: 1, updated: 1 });
  const responses = { [views]: [[back], [back], [back]], "/v1/events": [failures] };
  const change = { namespace: "shop", name: "web", details: [], revision: 2 };
  const unchanged = { ...update, changes: [{ ...change, action: "none" as const }] };
  matchWhole(t, await followRollout(sessionWith(responses), web, unchanged), [{ running: 1 }]);
});

t.test("an earlier rollback does not fail an unrelated change", async (t) => {
  const back = service({ rollout: "rolled_back", revision: 3, desired: 2, running: 1, updated: 1 });
  const grown = { ...back, running: 2, updated: 2 };
  const responses = { [views]: [[back], [grown], [grown], [grown]], "/v1/events": [failures] };
  const changesOf = (revision: number): readonly Change[] => [
    { namespace: "shop", name: "web", action: "update", details: ["replicas 1 -> 2"], revision },
  ];
  const scaled = { ...update, changes: changesOf(3) };
  matchWhole(t, await followRollout(sessionWith(responses), web, scaled), [{ running: 2 }]);
  const undone = { ...update, changes: changesOf(2) };
  await t.rejects(followRollout(sessionWith(responses), web, undone), { code: "failed" });
});

t.test("rollout status waits for an update that another command began", async (t) => {
  const begun = service({ running: 1, updated: 0 });
  const run = async (end: ServiceView) => {
    const notes: string[] = [];
    const responses = {
      "/v1/services": [[begun], [begun]],
      [views]: [[begun], [end], [end], [end]],
    };
    const session = sessionWith({ ...responses, "/v1/events": [failures] });
    await awaitRollout({ ...session, note: (text) => void notes.push(text) }, ["web"]);
    return notes.at(-1);
  };
  const done = service({ running: 1, updated: 1 });
  t.match(await run(done), /web: 1\/1 running\n$/);
  await t.rejects(run({ ...done, rollout: "rolled_back", revision: 3 }), {
    code: "failed",
    message: /was rolled back.*\n {2}The image web:2 is not on this machine\.$/,
  });
});

t.test("a refusal of a database's files is not reported as failed tasks", async (t) => {
  const begun = service({ running: 1, updated: 0 });
  const back = service({ running: 1, updated: 1, rollout: "rolled_back", revision: 3 });
  const run = (events: EventsView["events"]) => {
    const responses = { "/v1/services": [[begun], [begun]], [views]: [[begun], [back], [back]] };
    const session = sessionWith({ ...responses, "/v1/events": [{ ...failures, events }] });
    return awaitRollout(session, ["web"]);
  };
  const message = "The files are of version 16.";
  const event = failure("task/shop/web.1", message);
  await t.rejects(run([event]), { message: /rolled back: new tasks failed/ });
  await t.rejects(run([{ ...event, failure: { reason: "data_unusable", message, details: {} } }]), {
    message: /rolled back: the check of its files refused .*\n {2}The files are of version 16\.$/,
  });
});

t.test("rollout status accepts kubectl's names, and also waits for dependencies", async (t) => {
  const dependsOn = [
    { service: "db", condition: "healthy" as const, isRequired: true, restart: false },
  ];
  const waits = service({ spec: { ...serviceSpec(), dependsOn }, pending: ["It waits for db."] });
  const db = service({ name: "db", rollout: "rolled_back" });
  const ready = [waits, db].map((each) => ({ ...each, pending: [], running: 1, updated: 1 }));
  const session = sessionWith({
    "/v1/services": [[], [waits, db], [waits, db]],
    "/v1/services/shop/web/why": [{ pending: [{ cause: "waiting_for_dependency" }] }],
    [views]: [...Array<unknown>(4).fill([waits, db]), ready, ready, ready],
  });
  const printed: string[] = [];
  const print = (text: string) => void printed.push(text);
  await awaitRollout({ ...session, output: "json", print }, ["deployment", "web"]);
  matchWhole(t, JSON.parse(printed.join("")), [{ name: "web", running: 1 }, { name: "db" }]);
});

t.test("rollout status of a scheduled job reports the outcome of its run", async (t) => {
  const times = { dueAt: null, startedAt: new Date(0).toISOString(), endedAt: null };
  const run = { ...times, number: 1, trigger: "manual", revision: 2, message: "" } as const;
  const schedule = {
    cron: "@daily",
    timezone: "UTC",
    overlap: "forbid",
    isSuspended: false,
  } as const;
  const backup = (state: "active" | "failed") => {
    const runs = [{ ...run, state, succeeded: 0, failed: 0 }];
    return service({ job: { completions: 1, retries: 0, schedule, nextDueAt: null, runs } });
  };
  const active = [backup("active")];
  const session = sessionWith({
    "/v1/services": [active, active],
    [views]: [active, active, active, [backup("failed")]],
  });
  await t.rejects(awaitRollout(session, ["web"]), { code: "failed", message: /^Run 1 of web/ });
});

t.test("scale reports a rollback that happens meanwhile", async (t) => {
  const back = service({ rollout: "rolled_back", running: 1, updated: 1 });
  const run = async (first: ServiceView) => {
    const notes: string[] = [];
    const session = sessionWith({ [views]: [[first], [back], [back], [back]] });
    const note = (text: string) => void notes.push(text);
    await followRollout({ ...session, note }, web, { namespace: "shop", isUpdate: false });
    return notes.filter((text) => text.includes("rolled back")).length;
  };
  t.strictSame([await run(service()), await run(back)], [1, 0]);
});

t.test("start succeeds regardless of the last rollout", async (t) => {
  const back = service({ rollout: "rolled_back", revision: 3 });
  const started = { ...back, running: 1, updated: 1 };
  const responses = {
    "/v1/services": [[back]],
    "/v1/services/shop/web/actions": [{ index: 9, changes: [] }],
    [views]: [[back], [started], [started], [started]],
    "/v1/events": [failures],
  };
  await controlServices(sessionWith(responses), "start", ["web"], {});
  const restarted = controlServices(sessionWith(responses), "restart", ["web"], {});
  await t.rejects(restarted, { code: "failed" }, "a restart is an update");
});

t.test("scale does not wait for a paused rollout", async (t) => {
  const paused = { rollout: "paused", pauseCause: "failed", desired: 3, updated: 0 } as const;
  const growing = service({ ...paused, running: 2 });
  const grown = service({ ...paused, running: 3 });
  const notes: string[] = [];
  const session = {
    ...sessionWith({ [views]: [[growing], [grown], [grown], [grown]] }),
    note: (text: string) => void notes.push(text),
  };
  const [seen] = await followRollout(session, web, { namespace: "shop", isUpdate: false });
  t.equal(seen?.running, 3);
  t.match(notes.at(-1), /failed and is paused.*skein status\n/, "it does not suggest resuming");
});

t.test("replicas that were scaled away are not reported as pending", async (t) => {
  const pending = ["web.3 finds no node."];
  const fewer = service({ desired: 2, running: 2, updated: 2, pending });
  const notes: string[] = [];
  const session = {
    ...sessionWith({ [views]: [[fewer], [fewer], [fewer], [fewer]] }),
    note: (text: string) => void notes.push(text),
  };
  await followRollout(session, web, { namespace: "shop", isUpdate: false });
  t.match(notes.join(""), /^[^\n]*2\/2 running\n$/);
});

t.test("a paused canary does not hide unschedulable replicas", async (t) => {
  const waits = { rollout: "paused", pauseCause: "canary", desired: 9, updated: 1 } as const;
  const full = service({ ...waits, running: 1, pending: ["web.2 finds no node."] });
  const fullCluster = sessionWith({
    [views]: [[full], [full], [full], [full]],
    [why]: [whyWaiting("unplaceable", "web.2 finds no node.")],
  });
  const scaled = { namespace: "shop", isUpdate: false };
  await t.rejects(followRollout(fullCluster, web, scaled), { code: "not_placeable" });

  const proven = service({ ...waits, running: 9 });
  const session = sessionWith({ [views]: [[proven], [proven], [proven]] });
  matchWhole(
    t,
    await followRollout(session, web, update),
    [{ updated: 1 }],
    "an update returns at the canary",
  );
});

t.test("the reason for a long wait is printed periodically", async (t) => {
  const done = service({ running: 1, updated: 1 });
  const seen = [...Array<ServiceView>(7).fill(service()), done, done, done];
  const checked = taskView({ node: "n2", status: "running", health: "starting" });
  const notes: string[] = [];
  const session = {
    ...sessionWith({
      [views]: seen.map((each) => [each]),
      "/v1/tasks": Array<unknown>(9).fill([checked]),
    }),
    note: (text: string) => void notes.push(text),
  };
  await followRollout(session, web, update);
  const [, first, second, ...others] = notes;
  t.match(first, /s {2}web\.1 on n2: starting, waiting for its health check or port\n$/);
  t.equal(second?.slice(9), first?.slice(9), "it is repeated");
  t.equal(others.length, 1, "it is throttled");
});

t.test("following a job run ignores the previous run", async (t) => {
  const run = (number: number, state: "active" | "succeeded" | "failed") => ({
    number,
    state,
    trigger: "manual" as const,
    revision: 2,
    dueAt: null,
    startedAt: "1970-01-01T00:00:00Z",
    endedAt: null,
    succeeded: 0,
    failed: 0,
    message: "",
  });
  const job = { completions: 1, retries: 0, schedule: null, nextDueAt: null };
  const going = service({ job: { ...job, runs: [run(1, "failed"), run(2, "active")] } });
  const done = { ...job, runs: [run(1, "failed"), run(2, "succeeded")] };
  const old = taskView({ name: "web.1", status: "failed", run: 1 });
  const pulling = taskView({ name: "web.1", status: "preparing", run: 2, node: "n2" });
  const notes: string[] = [];
  const session = {
    ...sessionWith({
      [views]: [[going], [going], [going], ...Array(3).fill([{ ...going, job: done }])],
      "/v1/tasks": Array<unknown>(9).fill([old, pulling]),
    }),
    note: (text: string) => void notes.push(text),
  };
  await followRollout(session, web, { ...update, run: { name: "web", number: 2 } });
  t.notMatch(notes.join(""), /failed/);
  t.match(notes.join(""), /web\.1 on n2: preparing/);
});

t.test("a service that depends on a failed job is not awaited", async (t) => {
  const times = { dueAt: null, startedAt: new Date(0).toISOString(), endedAt: null };
  const run = { ...times, number: 1, trigger: "deploy", revision: 2, message: "no table" } as const;
  const runs = [{ ...run, state: "failed", succeeded: 0, failed: 1 } as const];
  const job = { completions: 1, retries: 0, schedule: null, nextDueAt: null, runs };
  const migrate = { ...service({ name: "migrate" }), job };
  const dependsOn = [
    { service: "migrate", condition: "completed", isRequired: true, restart: false } as const,
  ];
  const message = "shop/web.1 waits for migrate to complete: its run 1 failed (no table).";
  const details = { dependency: "migrate", condition: "completed", failedRun: 1 } as const;
  const waits = service({
    spec: serviceSpec({ dependsOn }),
    pending: [message],
    pendingReasons: [{ reason: "dependency", message, details }],
  });
  const notes: string[] = [];
  const session = {
    ...sessionWith({ [views]: Array(2).fill([migrate, waits]) }),
    now: () => 0,
    note: (text: string) => void notes.push(text),
  };
  await t.rejects(followRollout(session, new Set(["migrate", "web"]), update), {
    code: "failed",
    message:
      /^Run 1 of migrate failed: no table\. .*web.* waits until a run of migrate succeeds\. Fix that job, and run it again\.$/s,
  });
  t.notMatch(notes.join(""), "no table", "the cause is printed once");
});

t.test("waiting fails if the service is removed meanwhile", async (t) => {
  const session = sessionWith({ [views]: [[service()], [], []] });
  const failed = { code: "conflict", message: /web was removed by another command/ };
  await t.rejects(followRollout(session, web, update), failed);
});

t.test("an update fails if the service is stopped meanwhile", async (t) => {
  const spec = serviceSpec({ isStopped: true });
  const stopped = service({ desired: 0, running: 0, updated: 0, spec });
  const failed = { code: "conflict", message: /web was stopped by another command/ };
  const session = sessionWith({ [views]: [[service()], [stopped], [stopped]] });
  await t.rejects(followRollout(session, web, update), failed);
  const still = sessionWith({ [views]: [[stopped], [stopped], [stopped]] });
  t.equal((await followRollout(still, web, update)).length, 1, "not if it was already stopped");
});

t.test("waiting fails if the service never appears", async (t) => {
  const session = sessionWith({ [views]: [[], [], [], []] });
  await t.rejects(followRollout(session, web, update), { code: "conflict" });
});

t.test("a superseded update is a conflict", async (t) => {
  const done = service({ revision: 3, running: 1, updated: 1 });
  const seen = sessionWith({ [views]: [[service()], [done], [done]] });
  const superseded = {
    code: "conflict",
    message: /now at revision 3, and this command was waiting for revision 2/,
  };
  await t.rejects(followRollout(seen, web, update), superseded);

  const change: Change = {
    namespace: "shop",
    name: "web",
    action: "update",
    details: [],
    revision: 2,
  };
  const late = sessionWith({ [views]: [[done], [done]] });
  const changes = [change];
  await t.rejects(followRollout(late, web, { ...update, changes }), superseded, "before any view");

  const scaled = sessionWith({ [views]: [[service()], [done], [done], [done]] });
  const options = { namespace: "shop", isUpdate: false };
  const services = await followRollout(scaled, web, options);
  t.equal(services.length, 1, "scaling applies to any revision");
});

t.test("a concurrent change of the replica count is a conflict", async (t) => {
  const of = (replicas: number, version: number) =>
    service({ version, desired: replicas, running: replicas, updated: replicas });
  const halted = { ...of(0, 11), spec: serviceSpec({ isStopped: true }) };
  const scaled = { namespace: "shop", isUpdate: false, scaled: { replicas: 4, index: 9 } };
  const following = (...seen: readonly ServiceView[]) =>
    followRollout(sessionWith({ [views]: seen.map((each) => [each]) }), web, scaled);

  const others = /web was scaled to 1 by another command/;
  await t.rejects(following(of(1, 10), of(1, 10), of(1, 10)), {
    code: "conflict",
    message: others,
  });
  const stopped = { code: "conflict", message: /web was stopped by another command/ };
  await t.rejects(following(of(4, 9), halted, halted), stopped);
  const seen = await following(of(1, 8), of(4, 9), of(4, 9), of(4, 9));
  matchWhole(t, seen, [{ running: 4 }], "an earlier version is not a concurrent change");
});

t.test("a rolled-back update fails with the cause from its tasks", async (t) => {
  const back = service({ revision: 3, running: 1, updated: 1, rollout: "rolled_back" });
  const session = sessionWith({ [views]: [[service()], [back]], "/v1/events": [failures] });
  await t.rejects(followRollout(session, web, update), {
    code: "failed",
    message: /rolled back.*\n {2}The image web:2 is not on this machine\.$/,
  });
});

t.test("an update does not report the failures of an earlier one", async (t) => {
  const ended = {
    ...failure("task/shop/web.1", "The container exited (exit code 4)."),
    revision: 2,
  };
  const pulled = { ...failure("task/shop/web.1", "There is no image web:nope."), revision: 4 };
  const events = { ...failures, events: [ended, pulled] };
  const change = { namespace: "shop", name: "web", details: [], revision: 4 };
  const changes: readonly Change[] = [{ ...change, action: "update" }];
  const back = service({ revision: 5, running: 1, updated: 1, rollout: "rolled_back" });
  const onlyOwn = {
    code: "failed",
    message: /skein events shop\/web\n {2}There is no image web:nope\.$/,
  };
  for (const options of [{ ...update, changes }, update]) {
    const session = sessionWith({ [views]: [[back]], "/v1/events": [events] });
    await t.rejects(followRollout(session, web, options), onlyOwn);
  }
});

t.test("one service's failure does not hide the outcome of the others", async (t) => {
  const back = service({ name: "fast", running: 1, updated: 1, rollout: "rolled_back" });
  const other = { ...back, name: "other" };
  const done = service({ running: 1, updated: 1 });
  const names = new Set(["web", "fast", "other"]);
  const notes: string[] = [];
  const following = (...seen: readonly (readonly ServiceView[])[]) => ({
    ...sessionWith({ [views]: seen, "/v1/events": [failures, failures] }),
    note: (text: string) => void notes.push(text),
  });

  const begun = [service(), back, other];
  const ended = [done, back, other];
  const session = following(begun, begun, begun, ended, ended, ended);
  await t.rejects(followRollout(session, names, update), {
    code: "failed",
    message: /^The update of fast was rolled back.*\nThe update of other was rolled back/,
  });
  t.match(notes.at(-1), /web: 1\/1 running/, "it was followed to its end");
  t.match(
    notes.join(""),
    /s {2}fast: The update of fast was rolled back.*\n/,
    "the failure is reported immediately",
  );
});

const why = "/v1/services/shop/web/why";

function whyWaiting(
  cause: PendingView["cause"],
  message: string,
  details: PendingView["details"] = {},
): WhyView {
  const slot = { service: "shop/web", slot: 1, node: null };
  const pending = [{ ...slot, cause, message, details, nodes: [], wouldHelp: "" }];
  const service = {
    service: "shop/web",
    revision: 2,
    index: 7,
    leader: "n1",
    rollout: "",
    tasks: [],
    nodes: [],
  };
  return { ...service, pending, events: [], unreachable: [] };
}

const waiting = ["web.1 waits until its predecessor t1 has stopped."];

t.test("an update that waits for the requests of an old task is not stuck", async (t) => {
  const busy = service({ stopping: 1, pending: waiting });
  const done = service({ running: 1, updated: 1 });
  const session = sessionWith({
    [views]: [busy, busy, busy, busy, done, done, done].map((each) => [each]),
  });
  matchWhole(t, await followRollout(session, web, update), [{ updated: 1 }]);

  const full = service({ pending: ["web.1 finds no node with enough memory."] });
  const stuck = sessionWith({
    [views]: [full, full, full, full].map((each) => [each]),
    [why]: [whyWaiting("unplaceable", "web.1 finds no node with enough memory.")],
  });
  await t.rejects(followRollout(stuck, web, update), { code: "not_placeable" });
});

t.test("an update waits for another member's turn, but not for one that stays down", async (t) => {
  const message = "shop/web.1 waits for db.";
  const done = service({ running: 1, updated: 1 });
  const follow = (reason: "awaiting_member" | "member_down", others: readonly ServiceView[]) => {
    const pending = { reason, message, details: { dependency: "db" } };
    const waits = service({ running: 1, pending: [message], pendingReasons: [pending] });
    const view = whyWaiting("waiting_for_dependency", message);
    const explained = { ...view, pending: view.pending.map((slot) => ({ ...slot, reason })) };
    const ended = [done, ...others.map(({ name }) => ({ ...done, name }))];
    const session = sessionWith({
      [views]: [...Array<unknown>(4).fill([waits, ...others]), ended, ended, ended],
      [why]: [explained, explained],
    });
    return followRollout(session, new Set(ended.map(({ name }) => name)), update);
  };
  await t.resolves(follow("awaiting_member", []));
  await t.resolves(follow("member_down", [service({ name: "db" })]), "this update repairs it");
  await t.rejects(follow("member_down", []), {
    code: "not_placeable",
    message: /once its store is repaired\.\n {2}shop\/web\.1 waits for db\.$/,
  });
});

t.test("a drain that waits for the requests of an old task is not stuck", async (t) => {
  const busy = nodeDetail({ taskList: [task("stopped")], pending: waiting });
  const session = sessionWith({
    "/v1/nodes/n1/eligibility": [busy],
    "/v1/nodes/n1": [busy, busy, busy, busy, nodeDetail()],
  });
  await drainNode(session, "n1", {});

  const left = nodeDetail({ taskList: [task("running")], pending: ["web.1 finds no node."] });
  const stuck = sessionWith({
    "/v1/nodes/n1/eligibility": [left],
    "/v1/nodes/n1": [left, left, left, left],
  });
  await t.rejects(drainNode(stuck, "n1", {}), { code: "not_placeable" });
});

t.test("a restart backoff is reported as a failure, not as a lack of capacity", async (t) => {
  const message = "shop/web.1 failed once; it is tried again in 1 s.";
  const seen = service({ pending: [message] });
  const failing = {
    [views]: [[seen], [seen], [seen], [seen]],
    [why]: [whyWaiting("backing_off", message)],
  };
  const session = sessionWith({ ...failing, "/v1/events": [failures] });
  await t.rejects(followRollout(session, web, update), {
    code: "failed",
    message: /tasks of web fail to start or.*\n {2}The image web:2 is not on this machine\.$/,
  });

  const full = whyWaiting("unplaceable", "shop/web.1 is pending: n1: no room.");
  const fullCluster = sessionWith({ ...failing, [why]: [full] });
  await t.rejects(followRollout(fullCluster, web, update), {
    code: "not_placeable",
    message:
      /web has pending tasks.*when a node can take them\.\n {2}shop\/web\.1 is pending: n1: no room\.$/,
  });

  const held = whyWaiting(
    "unplaceable",
    "shop/web.1 is pending: n1: the data of volume a is on n2.",
    { volume: "a" },
  );
  await t.rejects(followRollout(sessionWith({ ...failing, [why]: [held] }), web, update), {
    message: /when the node with its data can run it/,
  });
});

function task(desired: TaskView["desired"]): TaskView {
  return taskView({ desired, status: "running", phase: "Running" });
}

t.test("a removal does not wait for the tasks of a service that was submitted again", async (t) => {
  const session = sessionWith({
    "/v1/tasks": [[task("stopped"), task("running")], [task("running")]],
  });
  await waitUntilGone(session, { namespace: "shop", service: "web" });
  t.pass("the tasks that run are those of the new service");
});

t.test("stop is a conflict if the service is started again", async (t) => {
  const tasks = [[task("running")], [task("running")]];
  const spec = { ...serviceSpec(), isStopped: true as const };
  const views = [service({ spec }), service()];
  const session = sessionWith({ "/v1/tasks": tasks, "/v1/services/shop/web": views });
  await t.rejects(waitUntilStopped(session, { namespace: "shop", service: "web" }), {
    code: "conflict",
    message: /started again/,
  });
});

t.test("waiting fails without a quorum, and does not blame old failures", async (t) => {
  const old = taskView({ status: "failed", message: "The image web:2 is not on this machine." });
  const lost = statusWith({ hasQuorum: false });
  for (const running of [0, 1]) {
    const now = service({ running, updated: running });
    const responses = {
      [views]: Array.from({ length: 10 }, () => [now]),
      "/v1/tasks": Array.from({ length: 10 }, () => [old]),
      "/v1/status": [lost],
    };
    const followed = followRollout(sessionWith(responses), web, update);
    const message = /^The cluster has no quorum: 1 of 3 voters, no quorum/;
    await t.rejects(followed, { code: "no_quorum", message }, `${running} of 1 run`);
  }
});

t.test("an election is not treated as a lost quorum", async (t) => {
  const done = service({ running: 1, updated: 1 });
  const [lost, found] = [false, true].map((hasQuorum) => statusWith({ hasQuorum, votersAlive: 2 }));
  const responses = { [views]: Array(6).fill([done]), "/v1/status": [lost, found] };
  matchWhole(t, await followRollout(sessionWith(responses), web, update), [{ running: 1 }]);
});

t.test("a slow election is awaited, but not for ever", async (t) => {
  const lost = statusWith({ hasQuorum: false, votersAlive: 3 });
  let nowMs = 0;
  const session = sessionWith({ "/v1/status": [lost, lost, lost] });
  const watch = new QuorumWatch({ ...session, now: () => nowMs });
  t.notOk(await watch.check());
  nowMs = 20_000;
  t.notOk(await watch.check());
  nowMs = 40_000;
  await t.rejects(watch.check(), { code: "no_quorum" });
});

t.test("a late first view is not treated as a removal", async (t) => {
  const done = [service({ running: 1, updated: 1 })];
  // Longer than two ticks of the wait.
  const session = sessionWith({ [views]: [done, done, done] }, 600);
  let ticks = 0;
  const slow = { ...session, now: () => 20_000 * ticks++ };
  matchWhole(t, await followRollout(slow, web, update), [{ running: 1 }]);
});

t.test("views from before the change are neither a removal nor a success", async (t) => {
  const done = [service({ running: 1, updated: 1 })];
  const old = [service({ running: 1, updated: 1, revision: 1 })];
  const changes: Change[] = [
    { namespace: "shop", name: "web", action: "update", details: [], revision: 2 },
  ];
  for (const stale of [[], old]) {
    const seen = [stale, stale, stale, stale, done, done, done];
    const following = (fresh: readonly ServiceView[]) =>
      followRollout(sessionWith({ [views]: seen, "/v1/services": [fresh, fresh, fresh] }), web, {
        ...update,
        changes,
      });
    matchWhole(t, await following(done), [{ revision: 2 }]);
    await t.rejects(following([]), { code: "conflict" });
  }
});
