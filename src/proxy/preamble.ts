import { type ServiceKey, serviceKey, type TaskId, taskId } from "../lib/index.ts";
import { bytesOf } from "./http/octets.ts";

/**
 * The first bytes on a data-path connection: which endpoint the asker wants. The owner answers
 * with one status octet; from then on the connection belongs to the two ends.
 *
 * Layout: format (1), length of the task id (1), task id (ASCII), target port (2, big-endian).
 * In format 2 there follow the length of the service's key (1) and the key (ASCII).
 */
export type Preamble = {
  readonly taskId: TaskId;
  readonly target: number;
  /**
   * The task's service: when the task has ended, any other replica may answer. A node that
   * passes such a connection on leaves it out, so that it cannot be passed on again.
   */
  readonly service?: ServiceKey | undefined;
};

const formats = { task: 1, taskOrStandIn: 2 } as const;
const taskIdMaxBytes = 64;
const serviceMaxBytes = 255;
const taskIdText = /^[a-z0-9][a-z0-9_-]*$/;
const serviceText = /^([^/]+)\/([^/]+)$/;

export const preambleMaxBytes = 4 + taskIdMaxBytes + 1 + serviceMaxBytes;

export const tunnelStatus = { ok: 0, unknownEndpoint: 1, connectFailed: 2 } as const;

export function encodePreamble({ taskId: task, target, service }: Preamble): Uint8Array {
  const format = service === undefined ? formats.task : formats.taskOrStandIn;
  const wanted = [format, task.length, ...bytesOf(task), target >> 8, target & 0xff];
  if (service === undefined) return Uint8Array.from(wanted);
  return Uint8Array.from([...wanted, service.length, ...bytesOf(service)]);
}

type DecodedPreamble =
  | { readonly kind: "incomplete" | "malformed" }
  | ({ readonly kind: "preamble" } & Preamble);

/** Reads a preamble that may still be arriving. Nothing may follow it before the answer. */
export function decodePreamble(bytes: Uint8Array): DecodedPreamble {
  const [format, taskLength] = bytes;
  const isKnown = format === formats.task || format === formats.taskOrStandIn;
  if (format !== undefined && !isKnown) return { kind: "malformed" };
  if (taskLength === undefined) return { kind: "incomplete" };
  if (taskLength === 0 || taskLength > taskIdMaxBytes) return { kind: "malformed" };
  const taskEnd = 4 + taskLength;
  const end = format === formats.task ? taskEnd : taskEnd + 1 + (bytes[taskEnd] ?? 0);
  if (bytes.length !== end) return { kind: bytes.length < end ? "incomplete" : "malformed" };

  const task = textOf(bytes, 2, taskEnd - 2);
  const target = (bytes[taskEnd - 2] ?? 0) * 256 + (bytes[taskEnd - 1] ?? 0);
  if (!taskIdText.test(task) || target === 0) return { kind: "malformed" };
  const wanted = { kind: "preamble", taskId: taskId(task), target } as const;
  if (format === formats.task) return wanted;
  const [, namespace, name] = serviceText.exec(textOf(bytes, taskEnd + 1, end)) ?? [];
  if (namespace === undefined || name === undefined) return { kind: "malformed" };
  return { ...wanted, service: serviceKey(namespace, name) };
}

function textOf(bytes: Uint8Array, start: number, end: number): string {
  return String.fromCharCode(...bytes.subarray(start, end));
}
