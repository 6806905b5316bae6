// Shows where the time of a small deploy goes, from the command to the engines' start events.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readEngineEvents } from "./orchestrate-engines.ts";
import {
  hostNumbers,
  type OrchestrateTestbed,
  type Orchestrator,
  withService,
} from "./orchestrate-testbed.ts";
import { type Case, median, toCase } from "./report.ts";

type Step = {
  readonly host: string;
  readonly text: string;
  readonly atMs: number;
  readonly tookMs?: number;
};

/** The steps of one deploy in order, with times since the start of the command. */
type Timeline = readonly Step[];

const submit = "API POST /v1/services";
const created = "event container create";
const started = "event container start";

/** Each finds a time in a timeline, unless that orchestrator has no such step. */
const milestones: Readonly<Record<string, (steps: Timeline) => number | undefined>> = {
  "first request": (steps) => steps.find(({ text }) => text.startsWith("API "))?.atMs,
  "service submitted": (steps) => steps.find(({ text }) => text === submit)?.atMs,
  "service stored": (steps) => {
    const step = steps.find(({ text }) => text === submit || text === "event service create");
    return step && step.atMs + (step.tookMs ?? 0);
  },
  "last container requested": (steps) =>
    steps.findLast(({ text }) => text.endsWith("/containers/create"))?.atMs,
  "last container created": (steps) => steps.findLast(({ text }) => text === created)?.atMs,
  "last container started": (steps) => steps.findLast(({ text }) => text === started)?.atMs,
};

/** Makes the daemons that this process starts from now on record their requests. */
export function enableTimelineProbe(directory: string) {
  const { NODE_OPTIONS: before = "" } = process.env;
  process.env["NODE_OPTIONS"] = `${before} --import=${import.meta.resolve("./timeline-probe.mjs")}`;
  process.env["BENCH_TIMELINE_FILE"] = join(directory, "timeline.jsonl");
  return {
    stopPreloading: () => {
      process.env["NODE_OPTIONS"] = before;
    },
  };
}

/** Logs each side's median times, and all steps of its last deploy of three replicas. */
export async function measureTimeline(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const { ours, swarm, rounds, log } = testbed;
  const timelines: Record<Orchestrator["name"], Timeline[]> = { ours: [], swarm: [] };
  for (let round = 1; round <= rounds; round += 1) {
    for (const side of round % 2 === 1 ? [swarm, ours] : [ours, swarm])
      timelines[side.name].push(await recordDeploy(testbed, side));
  }
  const findTimes = (side: Orchestrator, milestone: string) =>
    timelines[side.name].flatMap((steps) => milestones[milestone]?.(steps) ?? []);
  for (const side of [ours, swarm]) {
    log(`${side.name}, last round:`);
    for (const step of timelines[side.name].at(-1) ?? []) log(formatStep(step));
    log(`${side.name}, median and fastest of ${rounds} rounds:`);
    for (const milestone of Object.keys(milestones)) {
      const times = findTimes(side, milestone);
      if (times.length > 0)
        log(`${formatMs(median(times))} ${formatMs(Math.min(...times))}  ${milestone}`);
    }
  }
  return ["last container created", "last container started"].map((name) =>
    toCase({
      name,
      unit: "ms",
      better: "less",
      ours: findTimes(ours, name),
      peer: findTimes(swarm, name),
      peerName: "swarm",
      bar: null,
    }),
  );
}

async function recordDeploy(testbed: OrchestrateTestbed, side: Orchestrator): Promise<Timeline> {
  const { hosts, watch } = testbed;
  const spec = { replicas: hostNumbers.length, version: "1" } as const;
  return await withService(testbed, { side, spec }, async (fromMs) => {
    const untilMs = watch.lastStartAtMs + 1;
    const steps = side.name === "ours" ? takeProbedSteps() : [];
    for (const host of hostNumbers) {
      for (const event of await readEngineEvents(hosts.engineSocket(host), { fromMs, untilMs })) {
        const text = `event ${event.Type} ${event.Action}`;
        steps.push({ host: `m${host}`, text, atMs: event.timeNano / 1e6 });
      }
    }
    return steps
      .filter(({ atMs }) => atMs >= fromMs && atMs <= untilMs)
      .map((step) => ({ ...step, atMs: step.atMs - fromMs }))
      .toSorted((a, b) => a.atMs - b.atMs);
  });
}

function takeProbedSteps(): Step[] {
  const file = process.env["BENCH_TIMELINE_FILE"] ?? "";
  const lines = readFileSync(file, "utf8").split("\n").slice(0, -1);
  writeFileSync(file, "");
  return lines.map((line) => JSON.parse(line) as Step);
}

function formatStep({ host, text, atMs, tookMs }: Step): string {
  const withShortIds = text.replaceAll(/[0-9a-f]{32,}/g, (id) => id.slice(0, 6));
  const duration = tookMs === undefined ? "" : ` (${Math.round(tookMs)} ms)`;
  return `${formatMs(atMs)}  ${host}  ${withShortIds}${duration}`;
}

function formatMs(ms: number): string {
  return `${Math.round(ms)} ms`.padStart(8);
}
