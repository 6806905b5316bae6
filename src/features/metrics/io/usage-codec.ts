import { z } from "zod";
import { type ServiceKey, serviceKey, splitServiceKey, taskId } from "../../../lib/index.ts";
import {
  historySteps,
  type MetricsPoint,
  type SeriesKey,
  type SeriesSelection,
  trafficWidth,
} from "../../../lib/stats/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { listTrafficKeys } from "../route-series.ts";
import type { CurrentSample, MetricsRecorder } from "./recorder.ts";
import { type UsageRequest, usageNameSchema } from "./usage-protocol.ts";

/** Encodes and decodes the metrics that nodes send each other. Rows are arrays of 32-bit floats. */

/** Keeps a response below the RPC size limit. */
const maxTasks = 5_000;
const maxRoutes = 2_000;

const row = z
  .instanceof(Uint8Array)
  .refine(({ length }) => length % 4 === 0 && length <= 4 * trafficWidth)
  .transform((bytes) => new Float32Array(new Uint8Array(bytes).buffer));

const service = usageNameSchema.transform((key) => {
  const [namespace = "", name = ""] = key.split("/", 2);
  return serviceKey(namespace, name);
});

const currentSchema = z.object({
  machine: row,
  tasks: z.array(z.tuple([usageNameSchema.transform(taskId), row])).max(maxTasks),
  routes: z
    .array(z.object({ service, name: usageNameSchema, row }))
    .max(maxRoutes)
    .optional(),
});

const historySchema = z.object({
  ageMs: z.number(),
  points: z.array(z.tuple([row.nullable(), row.nullable()])).max(historySteps),
});

/** One node's part of an object's history. */
export type NodeHistory = {
  /** The age of the last point. Unlike a timestamp, it is unaffected by clock skew. */
  readonly ageMs: number;
  readonly points: readonly MetricsPoint[];
};

export function encodeUsageResponse(
  request: UsageRequest,
  {
    recorder,
    state,
    monotonicMs,
  }: {
    readonly state: ClusterState;
    readonly recorder: MetricsRecorder;
    readonly monotonicMs: number;
  },
): unknown {
  if (request.kind === "past") {
    const { history } = recorder;
    return {
      ageMs: monotonicMs - history.newestAtMs,
      points: history
        .select(toSelection(state, request))
        .map(({ usage, traffic }) => [
          usage ? encodeRow(usage) : null,
          traffic ? encodeTraffic(traffic) : null,
        ]),
    };
  }
  const { node: hostRow, tasks, routes } = recorder.present();
  return {
    machine: encodeRow(hostRow),
    tasks: [...tasks].slice(0, maxTasks).map(([task, usage]) => [task, encodeRow(usage)]),
    routes: routes
      ?.slice(0, maxRoutes)
      .map((route) => ({ ...route, row: encodeTraffic(route.row) })),
  };
}

export function parseCurrentSample(response: unknown): CurrentSample {
  const { machine: hostRow, tasks, routes } = currentSchema.parse(response);
  return { node: hostRow, tasks: new Map(tasks), routes };
}

export function parseNodeHistory(response: unknown): NodeHistory {
  const { ageMs, points } = historySchema.parse(response);
  return {
    ageMs,
    points: points.map(([usage, traffic]) => ({
      usage: usage ?? undefined,
      traffic: traffic ?? undefined,
    })),
  };
}

/** Splits `KIND/NAME` at the first slash. */
export function splitObject(object: string): { readonly kind: string; readonly name: string } {
  const slash = object.indexOf("/");
  return { kind: object.slice(0, slash), name: object.slice(slash + 1) };
}

function toSelection(
  state: ClusterState,
  { object, namespace }: Extract<UsageRequest, { kind: "past" }>,
): SeriesSelection {
  const { kind, name } = splitObject(object);
  const namespaceOf = (key: ServiceKey) => splitServiceKey(key).namespace;
  const inNamespace = (matches: (subject: SeriesKey) => boolean) => (subject: SeriesKey) =>
    matches(subject) && (namespace === undefined || namespaceOf(subject.service) === namespace);
  switch (kind) {
    case "node":
      return { isNode: true, route: inNamespace(() => true) };
    case "service": {
      const isOwn = inNamespace((subject) => subject.service === name);
      const keys = listTrafficKeys(state, name);
      return { task: isOwn, route: inNamespace(({ service }) => keys.includes(service)) };
    }
    case "task": {
      const taskName = name.slice(name.indexOf("/") + 1);
      const isTask = (task: SeriesKey) =>
        task.name === taskName && name === `${namespaceOf(task.service)}/${taskName}`;
      return { task: inNamespace(isTask) };
    }
    default:
      return { route: inNamespace((route) => route.name === name || route.name === `${name}/`) };
  }
}

function encodeRow(values: ArrayLike<number>): Uint8Array {
  return Buffer.from(Float32Array.from(values).buffer);
}

/** Drops trailing zeros, since most services never reach the slow buckets. */
function encodeTraffic(traffic: ArrayLike<number>): Uint8Array {
  const values = Float32Array.from(traffic);
  return encodeRow(values.subarray(0, values.findLastIndex((value) => value !== 0) + 1));
}
