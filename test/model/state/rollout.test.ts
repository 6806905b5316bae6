import t from "tap";
import { taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  activeRolloutSpec,
  areRevisionsEquivalent,
  type Command,
  getsTraffic,
  hadTraffic,
  hasSwitchedTraffic,
  type RolloutChange,
} from "../../../src/model/state/index.ts";
import { applyAll, serviceSpec, task, updateTasks } from "../../builders.ts";
import { describeOutcome, put, putImage, stateAfter, web, webAfter } from "./states.ts";

const canary = {
  kind: "canary",
  share: { kind: "count", count: 1 },
  bakeMs: 0,
  pauses: true,
} as const;
const blueGreen = { kind: "blue-green", keepMs: 0 } as const;
const pause: Command = { kind: "steer_rollout", service: web, action: "pause", nowMs: 9 };
const resume: Command = { ...pause, action: "resume" };
const restart: Command = { kind: "steer_service", service: web, action: "restart", nowMs: 9 };
const rollBack: Command = { kind: "roll_back_service", service: web, nowMs: 9 };

const decide = (change: Omit<RolloutChange, "service">) =>
  updateTasks({ rollouts: [{ service: web, ...change }] });
const switchTo = (revision: number) =>
  updateTasks({ traffic: [{ service: web, revision, atMs: 8 }] });
const blue = (image: string) => putImage(image, { strategy: blueGreen });

/** Up to index 4: a task of revision 1 beside one of revision 2. */
function halfway(update: Partial<ServiceSpec["update"]> = {}): readonly Command[] {
  const create = [task(), task({ id: taskId("t2"), revision: 2 })];
  return [put(), putImage("web:2", update), updateTasks({ create })];
}

t.test("a user can pause and resume a rollout", async (t) => {
  const before = { ...webAfter(...halfway()), updatedAtMs: 9 };
  t.strictSame(webAfter(...halfway(), pause), {
    ...before,
    version: 5,
    rollout: "paused",
    pauseCause: "asked",
  });
  for (const halt of [pause, decide({ state: "paused" })]) {
    t.strictSame(webAfter(...halfway(), halt, resume), {
      ...before,
      version: 6,
      resumedAtIndex: 6,
    });
  }
});

t.test("pausing a paused rollout or resuming a running one is rejected", async (t) => {
  t.equal(
    describeOutcome(stateAfter(), pause),
    "not_found: Service shop/web not found. See: skein ls",
  );
  t.match(
    describeOutcome(stateAfter(...halfway(), pause), pause),
    /^conflict: .* is already paused/,
  );
  t.match(describeOutcome(stateAfter(...halfway()), resume), /^conflict: .* is not paused/);
  t.match(
    describeOutcome(stateAfter(...halfway({ strategy: blueGreen })), resume),
    /is not paused/,
  );
});

t.test("resuming promotes a canary, unless it was paused for another reason", async (t) => {
  const inCanary = halfway({ strategy: canary });
  const promoted = (...more: readonly Command[]) =>
    webAfter(...inCanary, ...more, resume).promotedRevision;
  t.equal(promoted(), 2);
  t.equal(promoted(decide({ state: "paused", cause: "canary" })), 2);
  t.equal(promoted(pause), undefined);
  t.equal(promoted(decide({ state: "paused" })), undefined);
  t.match(
    describeOutcome(stateAfter(...inCanary, resume), resume),
    /is not paused/,
    "and only once",
  );
});

t.test("a promotion and forgiven restarts survive the next plan", async (t) => {
  const forgivenRestarts = { t1: 2 };
  const proceed = decide({ state: "normal" });
  const before = webAfter(put());
  t.strictSame(webAfter(put(), decide({ state: "paused", cause: "canary" }), proceed), before);
  t.strictSame(
    webAfter(put(), decide({ state: "normal", promoted: 1, forgivenRestarts }), proceed),
    {
      ...before,
      promotedRevision: 1,
      forgivenRestarts,
    },
  );
});

t.test("the history records the failed revision and the time of the rollback", async (t) => {
  t.strictSame(webAfter(...halfway(), decide({ state: "rolled_back", atMs: 8 })).revisions, [
    { revision: 1, index: 2, atMs: 5, cause: "submitted" },
    { revision: 2, index: 3, atMs: 5, cause: "submitted", hasFailed: true },
    { revision: 3, index: 5, atMs: 8, cause: "failed", source: 1 },
  ]);
  t.strictSame(webAfter(...halfway(), decide({ state: "rolled_back" })).revisions?.at(-1), {
    revision: 3,
    index: 5,
    cause: "failed",
    source: 1,
  });
});

t.test("a service that predates the history can be rolled back", async (t) => {
  const { revisions: _none, ...old } = webAfter(...halfway({ failureAction: "rollback" }));
  const state = applyAll([decide({ state: "rolled_back" })], {
    ...stateAfter(),
    services: new Map([[web, old]]),
  });
  t.strictSame(state.services.get(web)?.revisions, [
    { revision: 3, index: 2, cause: "failed", source: 1 },
  ]);
  t.equal(activeRolloutSpec(old).failureAction, "rollback");
  t.equal(activeRolloutSpec({ ...old, rollout: "rolled_back" }).failureAction, "pause");
});

t.test("a rollback uses its own settings, skips the canary and keeps blue-green", async (t) => {
  const { update } = serviceSpec();
  const rollback = { ...update, parallelism: 7 };
  const updated = [putImage("web:0"), put({ rollback })];
  t.strictSame(activeRolloutSpec(webAfter(...updated)), update);
  t.strictSame(activeRolloutSpec(webAfter(...updated, restart)), update);
  t.strictSame(activeRolloutSpec(webAfter(...updated, rollBack)), rollback);
  t.strictSame(activeRolloutSpec(webAfter(...halfway({ strategy: canary }), rollBack)), update);
  t.strictSame(activeRolloutSpec(webAfter(blue("a"), blue("b"), rollBack)), {
    ...update,
    strategy: blueGreen,
  });
});

t.test(
  "revisions are equivalent if their templates are equal and no restart lies between",
  async (t) => {
    const service = webAfter(putImage("a"), putImage("b"), putImage("a"), restart);
    const revisions = [1, 2, 3, 4, 8, 9];
    t.strictSame(
      revisions.map((left) =>
        revisions.filter((right) => areRevisionsEquivalent(service, left, right)),
      ),
      [[1, 3], [2], [1, 3], [4], [8], [9]],
    );
  },
);

t.test("blue-green traffic stays on the old revisions until a plan switches it", async (t) => {
  const two = [blue("a"), blue("b")];
  for (const [name, commands, gets, had, isSwitched] of [
    ["a first revision", [blue("a")], [1, 2, 3], [], true],
    ["only the strategy is new", [putImage("a"), blue("a")], [1, 2, 3], [], true],
    ["an update", two, [1], [], false],
    ["two updates", [...two, blue("c")], [1], [], false],
    ["after mixed revisions", [putImage("a"), putImage("b"), blue("c")], [1, 2], [], false],
    ["moved", [...two, switchTo(2)], [2], [1], true],
    ["switched to a missing revision", [...two, switchTo(3)], [1], [], false],
    ["during a rollback", [...two, switchTo(2), rollBack], [2], [1, 3], false],
    ["without the strategy again", [...two, putImage("b")], [1, 2, 3], [], true],
  ] as const) {
    const service = webAfter(...commands);
    const matching = (has: typeof getsTraffic) => [1, 2, 3].filter((each) => has(service, each));
    t.strictSame(
      [matching(getsTraffic), matching(hadTraffic), hasSwitchedTraffic(service)],
      [gets, had, isSwitched],
      name,
    );
  }
  t.strictSame(webAfter(...two).traffic, { revisions: [1], before: [], sinceMs: 5 });
  t.strictSame(webAfter(blue("a"), switchTo(1)).traffic, {
    revisions: [1],
    before: [],
    sinceMs: 8,
  });
});

t.test("rollout decisions about a removed service change nothing", async (t) => {
  t.strictSame(stateAfter(decide({ state: "paused" }), switchTo(1)), { ...stateAfter(), index: 3 });
});
