import t from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { docker } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, shortTimeouts, whyNoNode } from "../one-node.ts";

/** Compares the kernel's counters, which hold under any load. The `neighbor` benchmark has latency. */

const spin = (loops: number) => ({
  ...shortTimeouts,
  ...shell(`for i in $(seq ${loops}); do while :; do :; done & done; wait`),
  cpuset: "0",
});

/** Reads a container's CPU time and its number of 100 ms quota periods, under cgroup v1 or v2. */
async function readCounters(container: string) {
  const script = "cd /sys/fs/cgroup; cat cpu.stat || cat cpu/cpu.stat cpuacct/cpuacct.usage";
  const text = await docker("exec", container, "sh", "-c", script);
  const find = (pattern: RegExp) => Number(pattern.exec(text)?.[1]);
  return {
    usedMs: find(/^usage_usec (\d+)/m) / 1e3 || find(/^(\d+)$/m) / 1e6,
    periods: find(/^nr_periods (\d+)/m),
  };
}

t.test(
  "CPU hogs stay within their limit or share, and a neighbor on their core keeps its own",
  { skip: await whyNoNode(), timeout: 300_000 },
  async (t) => {
    await using one = await OneNode.start(shortDirectory(t), "127.0.218.2");
    const up = await one.up({
      neighbor: spin(1),
      unlimited: spin(12),
      limited: { ...spin(2), cpus: "0.05" },
    });
    t.equal(up.status, 0, up.stderr);
    const tasks = await one.node.json<TaskView[]>("ps");
    const read = (name: string) =>
      readCounters(tasks.find(({ service }) => service === name)?.containerId ?? "");

    // The hogs are read first and last, so that delays count against them.
    const before = {
      limited: await read("limited"),
      unlimited: await read("unlimited"),
      neighbor: await read("neighbor"),
    };
    let neighborMs = 0;
    await one.until("the neighbor has used 4 s of CPU time", 200_000, async () => {
      neighborMs = (await read("neighbor")).usedMs - before.neighbor.usedMs;
      return neighborMs >= 4_000;
    });
    const ratio = ((await read("unlimited")).usedMs - before.unlimited.usedMs) / neighborMs;
    t.ok(ratio > 0.5 && ratio < 2, `12 processes got ${ratio.toFixed(2)} times as much as one`);
    const { usedMs, periods } = await read("limited");
    const perPeriodMs = (usedMs - before.limited.usedMs) / (periods - before.limited.periods);
    t.ok(
      perPeriodMs > 0 && perPeriodMs <= 5.5,
      `0.05 CPUs gave ${perPeriodMs.toFixed(2)} ms a period`,
    );
  },
);
