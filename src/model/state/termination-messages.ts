// The limits on what the containers of pods say about their own exit.

import type { ContainerExit, ContainerStatus, TaskStatus } from "./task.ts";

export const defaultTerminationLogPath = "/dev/termination-log";

/** The end of a longer message is kept. */
export const maxTerminationMessageBytes = 4_096;

/** Shortens the longest messages until all fit in `budgetBytes`. */
export function limitTerminationMessages(
  tasks: readonly TaskStatus[],
  budgetBytes: number,
): readonly TaskStatus[] {
  const sizes = tasks.flatMap(listMessages).map((message) => Buffer.byteLength(message));
  const totalAt = (limit: number) => sizes.reduce((sum, size) => sum + Math.min(size, limit), 0);
  if (totalAt(Number.POSITIVE_INFINITY) <= budgetBytes) return tasks;
  // With powers of two, one more exit rarely changes the other messages.
  let maxBytes = maxTerminationMessageBytes;
  while (totalAt(maxBytes) > budgetBytes) maxBytes = Math.floor(maxBytes / 2);
  return tasks.map((status) => {
    const containers = status.containers?.map((container) => shorten(container, maxBytes));
    return containers ? { ...status, containers } : status;
  });
}

/** The end of a text in at most `maxBytes` of UTF-8, without a split character. */
export function lastBytesOf(text: string, maxBytes: number): string {
  const bytes = Buffer.from(text);
  const isContinuation = (byte = 0) => (byte & 0xc0) === 0x80;
  let start = Math.max(0, bytes.length - maxBytes);
  while (isContinuation(bytes[start])) start += 1;
  return bytes.toString("utf8", start);
}

function listMessages({ containers = [] }: TaskStatus): readonly string[] {
  return containers
    .flatMap(({ lifecycle }) => [lifecycle?.exit?.message, lifecycle?.lastExit?.message])
    .filter((message) => message !== undefined);
}

function shorten(container: ContainerStatus, maxBytes: number): ContainerStatus {
  if (container.lifecycle === undefined) return container;
  const cut = ({ message: whole = "", ...rest }: ContainerExit): ContainerExit => {
    const message = lastBytesOf(whole, maxBytes);
    return message ? { ...rest, message } : rest;
  };
  const { exit, lastExit } = container.lifecycle;
  const lifecycle = {
    ...container.lifecycle,
    ...(exit && { exit: cut(exit) }),
    ...(lastExit && { lastExit: cut(lastExit) }),
  };
  return { ...container, lifecycle };
}
