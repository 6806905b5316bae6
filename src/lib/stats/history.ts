import type { ServiceKey } from "../index.ts";
import { type Traffic, trafficWidth } from "./tally.ts";
import { sumOfTraffic } from "./traffic.ts";
import { sumOfUsage, type Usage, usageWidth } from "./usage.ts";

export const stepMs = 10_000;
/** An hour. */
export const historySteps = 360;
/** Where an hour would take more, the oldest steps go. */
export const historyMaxBytes: number = 8 * 1024 * 1024;

/** What V8 takes for a step's own objects, for a place in a list, and for a subject with its name. */
const overheadBytes = { step: 700, place: 8, subject: 150 };

/** A task as `web.2`, whichever is in that place; or a route that leads to the service. */
export type Subject = { readonly service: ServiceKey; readonly name: string };

export type Entry<Row> = Subject & { readonly row: Row };

/** What a machine has measured in one step. */
export type Sample = {
  readonly machine: Usage;
  readonly tasks: readonly Entry<Usage>[];
  /** Rates of those that had requests. Undefined where the proxy did not tell. */
  readonly routes: readonly Entry<Traffic>[] | undefined;
};

export type Selection = {
  /** The machine's own usage, in place of that of tasks. */
  readonly isMachine?: boolean | undefined;
  readonly task?: ((task: Subject) => boolean) | undefined;
  readonly route?: ((route: Subject) => boolean) | undefined;
};

/** Of what was selected, in one step. Undefined: not known. */
export type Point = { readonly usage: Usage | undefined; readonly traffic: Traffic | undefined };

type Step = {
  readonly number: number;
  readonly tasks: readonly Subject[];
  readonly routes: readonly Subject[] | undefined;
  /** The row of the machine, then one for each task, then one for each route. */
  readonly values: Float32Array;
  /** With the lists and subjects that no later step has. */
  bytes: number;
};

/**
 * The last hour of one machine. It is kept by step, not by task: only what ran or was asked for
 * takes room, and what a task has used stays when the task has gone.
 */
export class History {
  readonly #maxBytes: number;
  readonly #steps: Step[] = [];
  #bytes = 0;
  #newestAtMs = 0;

  constructor(maxBytes: number = historyMaxBytes) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** When the last sample was taken; monotonic, ms. */
  get newestAtMs(): number {
    return this.#newestAtMs;
  }

  add({ machine, tasks, routes }: Sample, atMs: number): void {
    const last = this.#steps.at(-1);
    const values = new Float32Array(
      (1 + tasks.length) * usageWidth + (routes?.length ?? 0) * trafficWidth,
    );
    values.set(machine);
    for (const [at, { row }] of tasks.entries()) values.set(row, (1 + at) * usageWidth);
    for (const [at, { row }] of (routes ?? []).entries())
      values.set(row, (1 + tasks.length) * usageWidth + at * trafficWidth);
    const ofTasks = sharing(tasks, last?.tasks ?? []);
    const ofRoutes = routes && sharing(routes, last?.routes ?? []);
    const passed = Math.max(1, Math.round((atMs - this.#newestAtMs) / stepMs));
    const step = {
      number: (last?.number ?? 0) + passed,
      tasks: ofTasks.subjects,
      routes: ofRoutes?.subjects,
      values,
      bytes: overheadBytes.step + values.byteLength + ofTasks.bytes + (ofRoutes?.bytes ?? 0),
    };
    // What is shared lives as long as the later of the two.
    const sharedBytes = ofTasks.sharedBytes + (ofRoutes?.sharedBytes ?? 0);
    if (last !== undefined) last.bytes -= sharedBytes;
    this.#bytes += step.bytes - sharedBytes;
    this.#steps.push(step);
    this.#newestAtMs = atMs;
    for (let [oldest = step] = this.#steps; oldest !== step; [oldest = step] = this.#steps) {
      if (this.#bytes <= this.#maxBytes && step.number - oldest.number < historySteps) break;
      this.#bytes -= oldest.bytes;
      this.#steps.shift();
    }
  }

  /** A point for each step, the newest last. */
  select(selection: Selection): readonly Point[] {
    const points: Point[] = [];
    const first = this.#steps[0]?.number ?? 0;
    for (const step of this.#steps) {
      while (points.length < step.number - first)
        points.push({ usage: undefined, traffic: undefined });
      points.push(pointOf(step, selection));
    }
    return points;
  }
}

function pointOf({ tasks, routes, values }: Step, { isMachine, task, route }: Selection): Point {
  const rowsOf = (
    subjects: readonly Subject[],
    isWanted: (subject: Subject) => boolean,
    { from, width }: { readonly from: number; readonly width: number },
  ) =>
    subjects.flatMap((subject, at) =>
      isWanted(subject) ? [values.subarray(from + at * width, from + (at + 1) * width)] : [],
    );
  const used = isMachine
    ? [values.subarray(0, usageWidth)]
    : task && rowsOf(tasks, task, { from: usageWidth, width: usageWidth });
  const from = (1 + tasks.length) * usageWidth;
  return {
    usage: used?.length ? sumOfUsage(used) : undefined,
    traffic: route && routes && sumOfTraffic(rowsOf(routes, route, { from, width: trafficWidth })),
  };
}

/** The subjects of these entries, made of those of the step before where they are the same. */
function sharing(entries: readonly Subject[], before: readonly Subject[]) {
  const keyOf = ({ service, name }: Subject) => `${service} ${name}`;
  const known = new Map(before.map((subject) => [keyOf(subject), subject]));
  let shared = 0;
  const subjects = entries.map(({ service, name }) => {
    const key = keyOf({ service, name });
    const subject = known.get(key);
    if (known.delete(key)) shared += 1;
    return subject ?? { service, name };
  });
  const isSame = subjects.length === before.length && subjects.every((s, at) => s === before[at]);
  const bytes = subjects.length * (overheadBytes.place + overheadBytes.subject);
  return isSame
    ? { subjects: before, bytes, sharedBytes: bytes }
    : { subjects, bytes, sharedBytes: shared * overheadBytes.subject };
}
