import { mock } from "node:test";
import t from "tap";
import {
  systemClock as clock,
  fireSlackTimers,
  longestTimerMs,
  timeoutSignal,
} from "../../src/lib/io/system.ts";

const hourMs = 3_600_000;
const { signal } = new AbortController();

t.test("a sleep with slack ends when something else wakes the process", async (t) => {
  const begunMs = clock.monotonic();
  const flexible = clock.sleep(hourMs, { slackMs: hourMs, signal });
  await clock.sleep(1, { signal });
  await flexible;
  const again = clock.sleep(hourMs, { slackMs: hourMs, signal });
  fireSlackTimers(); // As when a message arrives.
  await again;
  t.ok(clock.monotonic() - begunMs < hourMs);
});

t.test("a sleep never ends earlier than its slack allows", async (t) => {
  const ending = new AbortController();
  const ended: string[] = [];
  const sleeping = [hourMs / 2, 0].map((slackMs) =>
    clock.sleep(hourMs, { slackMs, signal: ending.signal }).then(
      () => ended.push("slept"),
      (reason: unknown) => ended.push(String(reason)),
    ),
  );
  fireSlackTimers();
  await clock.sleep(1, { signal });
  t.strictSame(ended, []);
  ending.abort("stopped");
  await Promise.all(sleeping);
  t.strictSame(ended, ["stopped", "stopped"]);
});

t.test("a wait can exceed the limit of Node's timers", async (t) => {
  mock.timers.enable({ apis: ["setTimeout"] });
  t.teardown(() => mock.timers.reset());
  const yearMs = 365 * 24 * hourMs;
  let isOver = false;
  const sleeping = clock.sleep(yearMs, { signal }).then(() => {
    isOver = true;
  });
  const timeout = timeoutSignal(yearMs);
  for (let leftMs = yearMs - 1; leftMs > 0; leftMs -= longestTimerMs) {
    mock.timers.tick(Math.min(leftMs, longestTimerMs));
  }
  await new Promise((resolve) => setImmediate(resolve));
  t.notOk(isOver);
  t.notOk(timeout.aborted);
  mock.timers.tick(1);
  await sleeping;
  t.equal(timeout.reason.name, "TimeoutError");
});

t.test("a long wait can be aborted, and leaves no timer", async (t) => {
  mock.timers.enable({ apis: ["setTimeout"] });
  t.teardown(() => mock.timers.reset());
  const ending = new AbortController();
  const sleeping = clock.sleep(3 * longestTimerMs, { signal: ending.signal });
  mock.timers.tick(longestTimerMs); // The second chained timer is now running.
  ending.abort(new Error("stopped"));
  await t.rejects(sleeping, { message: "stopped" });
});
