import type { Container } from "./runtime/index.ts";
import { restartsOf } from "./task-record.ts";

/** Stores one counter per container run, across daemon restarts. */
export interface RunCounters {
  get(runKey: string): number | undefined;
  set(runKey: string, value: number): unknown;
  delete(runKey: string): unknown;
  keys(): Iterable<string>;
}

/** Returns the key of a container's current run, which lasts from one start to the next. */
export function containerRunKey(container: Pick<Container, "id" | "labels">): string {
  return `${container.id}/${restartsOf(container)}`;
}

/** Deletes all counters except those for the current runs of these containers. */
export function pruneRunCounters(counters: RunCounters, containers: readonly Container[]): void {
  const stored = [...counters.keys()];
  if (stored.length === 0) return;
  const current = new Set(containers.map(containerRunKey));
  for (const runKey of stored) if (!current.has(runKey)) counters.delete(runKey);
}
