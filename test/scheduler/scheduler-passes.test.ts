import t from "tap";
import { Cell, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import type { NodeReport, Outcome } from "../../src/model/state/index.ts";
import {
  type SchedulerLoopOptions,
  startSchedulerLoop,
} from "../../src/scheduler/scheduler-loop.ts";
import { defaultSchedulerSettings } from "../../src/scheduler/scheduler-view.ts";
import { WatchedClock } from "../agent/watched-clock.ts";
import { failedAgo, fenced, lost, now, PlanFixture, stopping } from "./plan-fixture.ts";

/**
 * Starts a loop that becomes leader after one second. Its commands are accepted but change nothing.
 */
async function startLeader(
  fixture: Pick<PlanFixture, "state" | "observations">,
  more: Partial<SchedulerLoopOptions> = {},
  costsMs: readonly number[] = [],
) {
  let spentMs = 0;
  const clock = new WatchedClock(now - 1_000);
  const cells = {
    isLeader: new Cell(false),
    state: new Cell(fixture.state),
    observations: new Cell(fixture.observations),
  };
  const [passes, submits]: [number[], number[]] = [[], []];
  const logged: string[] = [];
  const log = (_: unknown, message: string) => logged.push(message);
  const submit = async (): Promise<Outcome> => {
    submits.push(clock.now() - now);
    return { kind: "accepted", index: 1 };
  };
  const loop = await startSchedulerLoop({
    ...cells,
    submit,
    clock: {
      now: () => clock.now(),
      monotonic: () => clock.monotonic() + spentMs,
      sleep: (ms, options) => clock.sleep(ms, options),
    },
    random: seededRandom(1),
    logger: { ...silentLogger, info: log, warn: log },
    ...more,
  });
  loop.explanations.subscribe(() => {
    spentMs += costsMs[passes.length % costsMs.length] ?? 0;
    passes.push(clock.now() - now);
  });
  await clock.advance(500);
  cells.state.set({ ...fixture.state });
  await clock.advance(500);
  cells.isLeader.set(true);
  await clock.advance(0);
  return {
    ...cells,
    clock,
    passes,
    submits,
    logged,
    report: (change: Partial<NodeReport>) => {
      const { members, reports } = cells.observations.get();
      const before = reports.get(nodeId("n1"));
      if (before === undefined) throw new Error("n1 has no report.");
      const next = new Map(reports).set(before.nodeId, { ...structuredClone(before), ...change });
      cells.observations.set({ members, reports: next });
    },
    [Symbol.asyncDispose]: () => loop[Symbol.asyncDispose](),
  };
}

t.test("changes within 20 ms of a pass are planned together, later ones at once", async (t) => {
  await using harness = await startLeader(new PlanFixture({}, { a: {} }));
  for (const ms of [5, 5, 90]) {
    await harness.clock.advance(ms);
    harness.state.set({ ...harness.state.get() });
  }
  await harness.clock.advance(1_000);
  t.strictSame([harness.passes, harness.logged], [[0, 20, 100], []]);
});

t.test(
  "a report triggers a pass only if it changes a field that the scheduler reads",
  async (t) => {
    await using harness = await startLeader(new PlanFixture({}, { a: {} }));
    const usage = { cpuMillis: 1, memoryBytes: 1, diskBytes: 1, diskCapacityBytes: 2 };
    for (const change of [{ usage }, { eventsHead: 7 }, {}, { routesIndex: 99 }, { tasks: [] }]) {
      await harness.clock.advance(100);
      harness.report(change);
    }
    await harness.clock.advance(100);
    t.strictSame(harness.passes, [0, 400, 500]);
  },
);

t.test("reports are throttled by nine times the pass cost, up to one second", async (t) => {
  for (const [costsMs, passes] of [
    [[1], [0, 100, 200, 300, 400, 500]],
    [
      [1, 1, 500],
      [0, 100, 200, 300, 400, 500],
    ],
    [[50], [0, 100, 200, 650]],
    [[500], [0, 100, 200, 1_200]],
  ] as const) {
    await using harness = await startLeader(new PlanFixture({}, { a: {} }), {}, costsMs);
    for (let routesIndex = 101; routesIndex <= 105; routesIndex += 1) {
      await harness.clock.advance(100);
      harness.report({ routesIndex });
    }
    await harness.clock.advance(2_000);
    t.strictSame(harness.passes, passes, `passes of ${costsMs} ms`);
  }
});

t.test("commits and membership changes bypass the throttle", async (t) => {
  await using harness = await startLeader(new PlanFixture({}, { a: {} }), {}, [100]);
  for (let routesIndex = 101; routesIndex <= 103; routesIndex += 1) {
    await harness.clock.advance(100);
    harness.report({ routesIndex });
  }
  await harness.clock.advance(100);
  harness.state.set({ ...harness.state.get() });
  await harness.clock.advance(100);
  const { members, reports } = harness.observations.get();
  const suspect = { status: "suspect", sinceMs: harness.clock.now() } as const;
  harness.observations.set({ members: new Map(members).set(nodeId("n1"), suspect), reports });
  await harness.clock.advance(2_000);
  t.strictSame(harness.passes, [0, 100, 200, 400, 500]);
});

t.test(
  "a new leader waits two seconds for the report of a live node, not for others",
  async (t) => {
    for (const [status, atMs] of [
      ["alive", 2_000],
      ["failed", 0],
    ] as const) {
      await using harness = await startLeader(
        new PlanFixture({}, {}, { n2: { status, report: null } }),
      );
      await harness.clock.advance(3_000);
      t.strictSame([harness.submits, harness.logged], [[atMs], ["tasks updated"]]);
    }
  },
);

t.test("a node that was never seen counts as missing since this node became leader", async (t) => {
  const { state } = new PlanFixture({}, { a: { on: "n3" } }, { n3: {} });
  await using harness = await startLeader(
    { state, observations: new PlanFixture().observations },
    { settings: { ...defaultSchedulerSettings, replaceUnknownAfterMs: 3_000 } },
  );
  await harness.clock.advance(4_000);
  t.strictSame([harness.passes, harness.submits], [[2_000, 3_000], [3_000]]);
});

for (const [what, fixture, ms] of [
  ["a lease", new PlanFixture(fenced, { a: stopping }, { n1: lost }), 25_000],
  [
    "an engine outage",
    new PlanFixture({}, { a: {} }, { n1: { report: { isEngineSilent: true } } }),
    10_000,
  ],
] as const) {
  t.test(`a re-elected leader times ${what} from zero`, async (t) => {
    await using harness = await startLeader(fixture);
    await harness.clock.advance(3_000);
    harness.isLeader.set(false);
    harness.isLeader.set(true);
    await harness.clock.advance(ms);
    t.equal(harness.submits[0], 3_000 + ms);
  });
}

t.test("a rejected plan is logged as a failed pass", async (t) => {
  await using harness = await startLeader(new PlanFixture(), {
    submit: async () => ({ kind: "rejected", code: "stale", message: "Changed." }),
  });
  t.strictSame(harness.logged, ["scheduler pass failed; will retry"]);
});

t.test("a disposed loop leaves no timer", async (t) => {
  const harness = await startLeader(new PlanFixture({}, { a: failedAgo(0) }));
  await harness[Symbol.asyncDispose]();
  await harness.clock.advance(0);
  t.equal(harness.clock.sleepers, 0);
});

for (const staysLeader of [true, false]) {
  t.test(
    `a long pass pauses, and is ${staysLeader ? "submitted" : "dropped if its term ends"}`,
    async (t) => {
      const clock = new WatchedClock(now);
      const pause = Promise.withResolvers<void>();
      let spentMs = 0;
      await using harness = await startLeader(new PlanFixture(), {
        clock: {
          now: () => now,
          monotonic: () => {
            spentMs += 4;
            return spentMs;
          },
          sleep: (ms, options) => (ms === 0 ? pause.promise : clock.sleep(ms, options)),
        },
      });
      await clock.advance(20);
      t.equal(harness.submits.length, 0);
      harness.isLeader.set(staysLeader);
      pause.resolve();
      await clock.advance(0);
      t.equal(harness.submits.length, Number(staysLeader));
    },
  );
}
