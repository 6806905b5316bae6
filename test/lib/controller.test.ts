import t, { type Test } from "tap";
import {
  Cell,
  filterChanges,
  selectChanges,
  silentLogger,
  startController,
} from "../../src/lib/index.ts";
import { WatchedClock } from "../agent/watched-clock.ts";

type Options = Parameters<typeof startController>[0];

/** Starts a controller that watches `input` and records the time of each pass. */
function start(t: Test, options: Partial<Options> = {}) {
  const clock = new WatchedClock();
  const input = new Cell(0);
  const passes: number[] = [];
  const logged: unknown[] = [];
  const controller = startController({
    watch: [input],
    retryMaxMs: 300,
    failureMessage: "pass failed",
    clock,
    logger: { ...silentLogger, warn: (fields, message) => logged.push({ ...fields, message }) },
    ...options,
    reconcile: async (pass) => {
      passes.push(clock.monotonic());
      await options.reconcile?.(pass);
    },
  });
  t.teardown(() => controller[Symbol.asyncDispose]());
  return { controller, clock, input, passes, logged };
}

t.test("a controller runs one more pass for all changes during a pass", async (t) => {
  const finished = Promise.withResolvers<void>();
  const { clock, input, passes } = start(t, { reconcile: () => finished.promise });
  t.same(passes, [], "the first pass begins after startController has returned");
  for (const value of [1, 2, 3]) {
    await clock.advance(10);
    input.set(value);
  }
  finished.resolve();
  await clock.advance(60_000);
  t.same(passes, [0, 30]);
  t.equal(clock.sleepers, 0, "no timer runs without resyncMs");
});

t.test("a controller delays each pass, and resyncs when nothing changes", async (t) => {
  const { clock, input, passes } = start(t, { delayMs: 50, resyncMs: () => 1_000 });
  await clock.advance(20);
  input.set(1);
  await clock.advance(2_000);
  t.same(passes, [50, 1_100]);
});

t.test("a controller logs a failed pass and retries with capped backoff", async (t) => {
  let isBroken = true;
  const { controller, clock, input, passes, logged } = start(t, {
    reconcile: async () => {
      if (isBroken) throw new Error("disk full");
    },
  });
  await clock.advance(50);
  input.set(1);
  await clock.advance(600);
  t.same(passes.splice(0), [0, 100, 300, 600], "a change does not shorten the backoff");
  t.same(logged[0], { error: "disk full", retryInMs: 100, message: "pass failed" });
  t.equal(controller.failure, "disk full");

  isBroken = false;
  controller.retryNow();
  await clock.advance(50);
  t.same(passes.splice(0), [650], "retryNow does");
  t.equal(controller.failure, undefined);

  isBroken = true;
  controller.wake();
  await clock.advance(100);
  t.same(passes, [700, 800], "a successful pass resets the backoff");
});

t.test("wakeAfter is cancelled by another call and by an earlier pass", async (t) => {
  const { controller, clock, passes } = start(t);
  await clock.advance(0);
  controller.wakeAfter(100);
  controller.wakeAfter(200);
  await clock.advance(300);
  controller.wakeAfter(100);
  controller.wake();
  await clock.advance(1_000);
  t.same(passes, [0, 200, 300]);
});

t.test(
  "disposing a controller aborts the pass, waits for it and leaves nothing behind",
  async (t) => {
    const steps: string[] = [];
    const finished = Promise.withResolvers<void>();
    const { controller, clock, logged } = start(t, {
      watch: [{ subscribe: () => () => steps.push("unsubscribed") }],
      reconcile: async ({ signal }) => {
        await finished.promise;
        steps.push(`aborted: ${signal.aborted}`);
        signal.throwIfAborted();
      },
    });
    await clock.advance(0);
    controller.wakeAfter(1_000);
    const disposed = controller[Symbol.asyncDispose]().then(() => steps.push("disposed"));
    controller.wakeAfter(1_000);
    await clock.advance(0);
    finished.resolve();
    await disposed;
    t.same(steps, ["unsubscribed", "aborted: true", "disposed"]);
    t.same(logged, []);
    t.equal(clock.sleepers, 0);
  },
);

t.test("a controller stops with its owner's signal", async (t) => {
  const owner = new AbortController();
  const { clock, passes } = start(t, { signal: owner.signal, resyncMs: 100 });
  await clock.advance(150);
  owner.abort();
  const late = start(t, { signal: owner.signal });
  await clock.advance(1_000);
  t.same(passes, [0, 100]);
  t.same(late.passes, []);
});

t.test("filterChanges and selectChanges pass on relevant changes until unsubscribed", async (t) => {
  const cell = new Cell({ count: 0, names: ["a", "b"] });
  const filtered: number[] = [];
  const selected: number[] = [];
  const stops = [
    filterChanges([cell], () => cell.get().count > 2).subscribe(() =>
      filtered.push(cell.get().count),
    ),
    selectChanges(cell, ({ names }) => names).subscribe(() => selected.push(cell.get().count)),
  ];
  cell.set({ count: 1, names: ["a", "b"] });
  cell.set({ count: 2, names: ["a"] });
  cell.set({ count: 3, names: ["c"] });
  cell.set({ count: 4, names: ["c"] });
  for (const stop of stops) stop();
  cell.set({ count: 5, names: [] });
  t.same({ filtered, selected }, { filtered: [3, 4], selected: [2, 3] });
});
