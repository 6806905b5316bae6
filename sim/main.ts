// The command line of the deterministic simulator (`npm run sim`).

import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { messageOf } from "../src/lib/index.ts";
import { type BugSearch, findPlantedBugs } from "./find-planted-bugs.ts";
import { pinSeeds } from "./pinned-seeds.ts";
import { defaultThreads } from "./pool.ts";
import { runSeeds } from "./seeds.ts";
import { type Simulation, simulations } from "./simulations.ts";

const help = `Simulates a part of Skein under faults. Each seed is one deterministic run.

${simulations.map(({ name, summary }) => `  ${name.padEnd(7)} ${summary}`).join("\n")}

  npm run sim -- --seeds N             runs the seeds 1 to N of raft
  npm run sim -- gossip --seeds N      selects another simulation; works with every option
  npm run sim -- --seeds N --from S    starts at seed S; "random" draws one and prints it
  npm run sim -- --seed S              runs one seed; prints its trace if it fails
  npm run sim -- --seed S --trace      always prints the trace
  npm run sim -- --planted             plants each known bug and expects to find it
  npm run sim -- --planted --bug TEXT  only those with the text in their name
  npm run sim -- --seed S --bug TEXT   replays a seed with a planted bug
  npm run sim -- --pin                 renews the pinned seeds that no longer show their bugs,
                                       in the named simulation or else in all

  --threads N   worker threads (default: one per core)`;

/** Trace lines shown for a failure, whose cause is usually near the end. */
const shownLines = 80;
const progressIntervalMs = 10_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seeds: { type: "string", default: "200" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    trace: { type: "boolean", default: false },
    planted: { type: "boolean", default: false },
    pin: { type: "boolean", default: false },
    bug: { type: "string" },
    threads: { type: "string", default: String(defaultThreads()) },
    help: { type: "boolean", default: false },
  },
});

process.exitCode = (await main()) ? 0 : 1;

async function main(): Promise<boolean> {
  const threads = parsePositiveInt("threads", values.threads);
  if (values.help) {
    console.log(help);
    return true;
  }
  const simulation = findSimulation(positionals);
  if (values.pin) return await pin(positionals.length === 0 ? simulations : [simulation], threads);
  if (values.planted) return await findPlanted(simulation, threads);
  if (values.seed !== undefined)
    return await replay(simulation, parsePositiveInt("seed", values.seed));
  const first =
    values.from === "random" ? randomInt(1, 2 ** 31) : parsePositiveInt("from", values.from);
  return await run(simulation, first, { count: parsePositiveInt("seeds", values.seeds), threads });
}

function parsePositiveInt(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  console.error(`--${name} must be a positive integer, got ${text}.\n\n${help}`);
  process.exit(2);
}

/** Finds the named simulation, by default `raft`. */
function findSimulation([name = "raft", ...rest]: readonly string[]): Simulation {
  const simulation = simulations.find((each) => each.name === name);
  if (simulation !== undefined && rest.length === 0) return simulation;
  console.error(`Unknown simulation: ${[name, ...rest].join(" ")}.\n\n${help}`);
  process.exit(2);
}

async function run(
  simulation: Simulation,
  first: number,
  options: { readonly count: number; readonly threads: number },
): Promise<boolean> {
  const { name } = simulation;
  const started = performance.now();
  let reportedAt = started;
  const onProgress = (runs: number) => {
    const now = performance.now();
    if (now - reportedAt < progressIntervalMs) return;
    reportedAt = now;
    const seconds = ((now - started) / 1_000).toFixed(0);
    console.error(`${name}: ${runs} of ${options.count} seeds passed in ${seconds} s`);
  };
  const { runs, cpuMs, totals, failure } = await runSeeds(simulation.name, first, {
    ...options,
    onProgress,
  });
  if (failure !== undefined) {
    const isReproduced = !(await replay(simulation, failure.seed));
    if (!isReproduced) {
      console.error(`${name}: seed ${failure.seed} failed, but passed on replay: ${failure.stack}`);
    }
    return false;
  }
  const seconds = ((performance.now() - started) / 1_000).toFixed(1);
  const rate = (runs / (cpuMs / 1_000)).toFixed(0);
  const counts = Object.entries(totals).map(([what, count]) => `${count} ${what}`);
  console.log(
    `${name}: ${runs} seeds from ${first} passed in ${seconds} s, ` +
      `${rate} runs per CPU second (${counts.join(", ")})`,
  );
  return true;
}

/** Runs one seed and prints its trace if it fails. */
async function replay({ name, bugs, run }: Simulation, seed: number): Promise<boolean> {
  const { bug: text } = values;
  const bug = text === undefined ? undefined : bugs.find((each) => each.name.includes(text));
  const lines: string[] = [];
  const keep = (line: string) => {
    lines.push(line);
    if (lines.length > 2 * shownLines) lines.splice(0, shownLines);
  };
  try {
    const print = values.trace ? (line: string) => console.log(line) : keep;
    await run({ seed, bug: bug?.name, print });
    console.log(`${name}: seed ${seed} passed`);
    return true;
  } catch (error) {
    for (const line of lines.slice(-shownLines)) console.error(line);
    console.error(`\n${name}: seed ${seed} failed: ${messageOf(error)}`);
    console.error(error instanceof Error ? error.stack : "");
    const planted = bug === undefined ? "" : ` --bug "${bug.name}"`;
    console.error(`Print the full trace: npm run sim -- ${name} --seed ${seed}${planted} --trace`);
    return false;
  }
}

async function findPlanted(simulation: Simulation, threads: number): Promise<boolean> {
  const bugs = simulation.bugs.filter(({ name }) => name.includes(values.bug ?? ""));
  let found = 0;
  const onResult = (search: BugSearch) => {
    printSearch(search);
    if (search.failure !== undefined) found += 1;
  };
  await findPlantedBugs({ ...simulation, bugs }, { threads, onResult });
  console.log(`${found} of ${bugs.length} planted bugs found`);
  return found === bugs.length;
}

async function pin(selected: readonly Simulation[], threads: number): Promise<boolean> {
  let missing = 0;
  const onResult = (search: BugSearch) => {
    printSearch(search);
    if (search.failure === undefined) missing += 1;
  };
  for (const simulation of selected) {
    console.log(`${simulation.name}: checking the seeds of ${simulation.bugs.length} planted bugs`);
    await pinSeeds(simulation, { threads, onResult });
  }
  console.log(missing === 0 ? "every pinned seed shows its bug" : `bugs not found: ${missing}`);
  return missing === 0;
}

function printSearch({ bug, failure }: BugSearch): void {
  const text =
    failure === undefined
      ? `NOT FOUND in ${bug.seeds} seeds`
      : `seed ${failure.seed} of ${bug.seeds}: ${failure.why.split("\n")[0]}`;
  console.log(`${bug.name} (${bug.section}): ${text}`);
}
