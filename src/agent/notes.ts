import type { Container } from "./runtime/index.ts";
import { restartsOf } from "./task-record.ts";

/** Stores one counter per container run, across daemon restarts. */
export interface Notes {
  get(life: string): number | undefined;
  set(life: string, value: number): unknown;
  delete(life: string): unknown;
  keys(): Iterable<string>;
}

/** Returns the key of a container's current run, which lasts from one start to the next. */
export function lifeOf(container: Pick<Container, "id" | "labels">): string {
  return `${container.id}/${restartsOf(container)}`;
}

/** Deletes all counters except those for the current runs of these containers. */
export function keepNotesOf(notes: Notes, containers: readonly Container[]): void {
  const noted = [...notes.keys()];
  if (noted.length === 0) return;
  const lives = new Set(containers.map(lifeOf));
  for (const life of noted) if (!lives.has(life)) notes.delete(life);
}
