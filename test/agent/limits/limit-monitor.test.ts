import t from "tap";
import { LimitMonitor } from "../../../src/agent/limits/limit-monitor.ts";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { container, exited, health } from "../containers.ts";
import { VirtualClock } from "../virtual-clock.ts";

const running = container("c", { pid: 7 });
const ended = (isOomKilled: boolean, restarts = 0) =>
  container("c", { restarts, state: exited(137, { isOomKilled }) });
const fatal = /was killed .*exit code 137.* 64 MiB/;
const childKilled = /lost a process/;

function createMonitor(first: Container = running, runCounters = new Map<string, number>()) {
  const clock = new VirtualClock();
  const kernel = { kills: 0 as number | undefined, allKills: 7, share: 0 };
  const incidents: string[] = [];
  const limits = new LimitMonitor({
    counters: {
      oomKills: () => kernel.allKills,
      findCgroup: () => ({
        oomKills: () => kernel.kills,
        consumption: () => undefined,
        throttledMs: () => (clock.monotonic() - fromMs) * kernel.share,
      }),
    },
    templateOf: () => template({ limits: { memoryBytes: 64 * 2 ** 20, cpuMillis: 500 } }),
    runCounters,
    clock,
    onIncident: ({ message }) => incidents.push(message),
    onChange: () => undefined,
  });
  const fromMs = clock.monotonic();
  limits.watch([first]);
  return { limits, clock, kernel, incidents, runCounters };
}

t.test("one OOM kill is reported once, whatever its sources and their order", async (t) => {
  for (const order of [
    "alarm alarm flag",
    "count alarm gone alarm flag alarm",
    "flag",
    "end alarm alarm",
    "gone alarm wait alarm flag",
    "alarm flag renamed wait renamed",
  ]) {
    const { limits, clock, kernel, incidents } = createMonitor();
    const steps: Record<string, () => unknown> = {
      alarm: () => limits.handleOomEvent(running),
      count: () => Object.assign(kernel, { kills: 1 }),
      gone: () => Object.assign(kernel, { kills: undefined }),
      flag: () => limits.watch([ended(true)]),
      end: () => limits.watch([ended(false)]),
      renamed: () => limits.watch([ended(true, 1)]),
      wait: () => clock.advance(3_000),
    };
    for (const step of order.split(" ")) await steps[step]?.();
    await clock.advance(20_000);
    matchWhole(t, incidents, [fatal], order);
  }
});

t.test("an external kill is not an OOM kill, even if the engine's flag is still set", async (t) => {
  const { limits, clock, kernel, incidents } = createMonitor();
  kernel.kills = 2;
  await clock.advance(20_000);
  t.match(limits.watch([ended(true)])[0]?.state, { isOomKilled: false });
  matchWhole(t, incidents, [childKilled, childKilled]);
  t.strictSame(createMonitor(ended(false)).incidents, []);
});

t.test("an OOM kill right after the start is detected from the host's counter", async (t) => {
  const earlyKill = exited(137, { isKilledEarly: true });
  for (const [state, more, expected] of [
    [earlyKill, 1, 1],
    [earlyKill, 0, 0],
    [exited(137), 1, 0],
  ] as const) {
    const { limits, kernel, incidents } = createMonitor(
      container("c", { state: { kind: "created" } }),
    );
    limits.beforeStart({ ...running, template: template({ limits: { memoryBytes: 2 ** 23 } }) });
    kernel.allKills += more;
    limits.watch([container("c", { state })]);
    t.equal(incidents.length, expected);
  }
});

t.test("an OOM event counts only if the cgroup cannot be read", async (t) => {
  for (const [seen, count] of [
    [running, 0],
    [container("c"), 1],
  ] as const) {
    const { limits, clock, incidents } = createMonitor(seen);
    limits.handleOomEvent(seen);
    limits.handleOomEvent(seen);
    await clock.advance(20_000);
    t.equal(incidents.length, count);
  }
});

t.test("a restarted daemon reports the kills that it missed, and none twice", async (t) => {
  const first = createMonitor(ended(true));
  matchWhole(t, first.incidents, [fatal]);
  t.strictSame(createMonitor(ended(true), first.runCounters).incidents, []);
});

t.test("a failed check mentions throttling only if it is significant", async (t) => {
  for (const [share, message] of [
    [0.6, /^Late\. It was throttled 60 % .* 0.5 CPUs/],
    [0.02, /^Late\.$/],
  ] as const) {
    const { limits, clock, kernel } = createMonitor();
    kernel.share = share;
    await clock.advance(2_000);
    t.match(limits.annotateHealth("c", health("unhealthy", { message: "Late." })), { message });
    t.equal(limits.annotateHealth("c", health("healthy"))?.message, "");
  }
});
