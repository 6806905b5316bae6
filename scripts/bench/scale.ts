// The `scale` benchmark: how the cost of one change grows with the cluster.

import { PlanLoad } from "./plan-load.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
  median,
} from "./report.ts";
import { runInSandbox } from "./scale/sandbox.ts";

const nodeCounts = [3, 12, 24];
const taskCounts = [500, 5_000, 50_000];

export const scaleBench: Bench = {
  name: "scale",
  summary: "the cost of one change, with up to 24 real daemons and up to 50,000 simulated tasks",
  loads: [
    ...nodeCounts.map((count) => `nodes-${count}`),
    ...taskCounts.map((count) => `tasks-${count}`),
    "place",
  ],
  defaults: { rounds: 3, seconds: 4 },
  run: async (options) => {
    options.log(describeLoad());
    return [...(await byNodes(options)), ...(await byTasks(options)), ...place(options)];
  },
};

async function byNodes(options: BenchOptions): Promise<readonly Case[]> {
  const cases: Case[] = [];
  const kbAtTwelve: { start?: number; stop?: number } = {};
  for (const count of nodeCounts.filter((each) => options.loads.includes(`nodes-${each}`))) {
    const rounds = await runInSandbox("nodes", count, options);
    for (const change of ["start", "stop"] as const) {
      const name = `${count} nodes, one task ${change}s`;
      const kB = rounds.map((round) => round[change].kB);
      const cpuMs = rounds.map((round) => round[change].cpuMs);
      const limit = count === 12 ? 200 : multiply(kbAtTwelve[change], 2.5);
      if (count === 12) kbAtTwelve[change] = median(kB);
      cases.push(
        compareWithLimit(`${name}: sent by all`, "kB", kB, limit),
        compareWithLimit(`${name}: CPU of all`, "ms", cpuMs),
      );
    }
  }
  return cases;
}

async function byTasks(options: BenchOptions): Promise<readonly Case[]> {
  const cases: Case[] = [];
  const smallestMs: { leader?: number; proxy?: number } = {};
  for (const count of taskCounts.filter((each) => options.loads.includes(`tasks-${each}`))) {
    const result = await runInSandbox("tasks", count, options);
    const name = `${count.toLocaleString("en-US")} tasks`;
    cases.push(compareWithLimit(`${name}, scale by one: to the proxy`, "kB", result.proxyKb, 50));
    for (const part of ["leader", "proxy"] as const) {
      const { cpuMs, stallMs, idlePercent } = result[part];
      const limit = multiply(smallestMs[part], 3);
      if (count === 500) smallestMs[part] = median(cpuMs);
      cases.push(
        compareWithLimit(`${name}, scale by one: ${part} CPU`, "ms", cpuMs, limit),
        compareWithLimit(`${name}, longest stall: ${part}`, "ms", [stallMs], 50),
        compareWithLimit(`${name}, idle: ${part} CPU`, "% of a core", [idlePercent]),
      );
    }
    for (const [work, stallMs] of Object.entries(result.rareStallsMs))
      cases.push(compareWithLimit(`${name}, longest stall: ${work}`, "ms", stallMs, 100));
  }
  return cases;
}

/** A relative target applies only if its baseline was measured in the same run. */
function multiply(baseline: number | undefined, factor: number): number | undefined {
  return baseline === undefined ? undefined : baseline * factor;
}

/** Takes the median of the scheduler passes that place 10,000 tasks, 500 at a time. */
function place({ loads, rounds }: BenchOptions): readonly Case[] {
  if (!loads.includes("place")) return [];
  return [200, 10].map((services) => {
    const medians = Array.from({ length: rounds }, () => {
      const load = new PlanLoad({ nodes: 1_000, tasks: 10_000, services });
      const passesMs: number[] = [];
      for (let pass = load.pass(); pass.plan.command; pass = load.pass()) passesMs.push(pass.ms);
      return median(passesMs);
    });
    return compareWithLimit(`1,000 nodes, ${services} services: place 500`, "ms", medians, 200);
  });
}
