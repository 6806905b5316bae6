import { z } from "zod";
import { type ServiceKey, serviceKey, splitServiceKey, taskId } from "../../../lib/index.ts";
import {
  historySteps,
  type Point,
  type Selection,
  type Subject,
  trafficWidth,
} from "../../../lib/stats/index.ts";
import type { Present, Recorder } from "./recorder.ts";
import { text, type UsageRequest } from "./usage-protocol.ts";

/** Encodes and decodes the metrics that nodes send each other. Rows are arrays of 32-bit floats. */

/** Keeps a response below the RPC size limit. */
const maxTasks = 5_000;
const maxRoutes = 2_000;

const row = z
  .instanceof(Uint8Array)
  .refine(({ length }) => length % 4 === 0 && length <= 4 * trafficWidth)
  .transform((bytes) => new Float32Array(new Uint8Array(bytes).buffer));

const service = text.transform((key) => {
  const [namespace = "", name = ""] = key.split("/", 2);
  return serviceKey(namespace, name);
});

const presentSchema = z.object({
  machine: row,
  tasks: z.array(z.tuple([text.transform(taskId), row])).max(maxTasks),
  routes: z
    .array(z.object({ service, name: text, row }))
    .max(maxRoutes)
    .optional(),
});

const pastSchema = z.object({
  ageMs: z.number(),
  points: z.array(z.tuple([row.nullable(), row.nullable()])).max(historySteps),
});

/** One node's part of an object's history. */
export type Past = {
  /** The age of the last point. Unlike a timestamp, it is unaffected by clock skew. */
  readonly ageMs: number;
  readonly points: readonly Point[];
};

export function answer(
  question: UsageRequest,
  { recorder, monotonicMs }: { readonly recorder: Recorder; readonly monotonicMs: number },
): unknown {
  if (question.kind === "past") {
    const { history } = recorder;
    return {
      ageMs: monotonicMs - history.newestAtMs,
      points: history
        .select(selectionOf(question))
        .map(({ usage, traffic }) => [
          usage ? bytesOf(usage) : null,
          traffic ? trimmed(traffic) : null,
        ]),
    };
  }
  const { machine, tasks, routes } = recorder.present();
  return {
    machine: bytesOf(machine),
    tasks: [...tasks].slice(0, maxTasks).map(([task, usage]) => [task, bytesOf(usage)]),
    routes: routes?.slice(0, maxRoutes).map((route) => ({ ...route, row: trimmed(route.row) })),
  };
}

export function readPresent(response: unknown): Present {
  const { machine, tasks, routes } = presentSchema.parse(response);
  return { machine, tasks: new Map(tasks), routes };
}

export function readPast(response: unknown): Past {
  const { ageMs, points } = pastSchema.parse(response);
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

function selectionOf({ object, namespace }: Extract<UsageRequest, { kind: "past" }>): Selection {
  const { kind, name } = splitObject(object);
  const namespaceOf = (key: ServiceKey) => splitServiceKey(key).namespace;
  const those = (isWanted: (subject: Subject) => boolean) => (subject: Subject) =>
    isWanted(subject) && (namespace === undefined || namespaceOf(subject.service) === namespace);
  switch (kind) {
    case "node":
      return { isMachine: true, route: those(() => true) };
    case "service": {
      const isOwn = those((subject) => subject.service === name);
      return { task: isOwn, route: isOwn };
    }
    case "task": {
      const place = name.slice(name.indexOf("/") + 1);
      const isHere = (task: Subject) =>
        task.name === place && name === `${namespaceOf(task.service)}/${place}`;
      return { task: those(isHere) };
    }
    default:
      return { route: those((route) => route.name === name || route.name === `${name}/`) };
  }
}

function bytesOf(values: ArrayLike<number>): Uint8Array {
  return Buffer.from(Float32Array.from(values).buffer);
}

/** Drops trailing zeros, since most services never reach the slow buckets. */
function trimmed(traffic: ArrayLike<number>): Uint8Array {
  const values = Float32Array.from(traffic);
  return bytesOf(values.subarray(0, values.findLastIndex((value) => value !== 0) + 1));
}
