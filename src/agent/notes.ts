import type { Container } from "./runtime/index.ts";
import { restartsOf } from "./task-record.ts";

/** A number for each life of a container, which the next daemon of this machine finds again. */
export interface Notes {
  get(life: string): number | undefined;
  set(life: string, value: number): unknown;
  delete(life: string): unknown;
  keys(): Iterable<string>;
}

/** Names the time from one start of a container to the next. */
export function lifeOf(container: Pick<Container, "id" | "labels">): string {
  return `${container.id}/${restartsOf(container)}`;
}

/** Forgets what is about none of these. */
export function keepNotesOf(notes: Notes, containers: readonly Container[]): void {
  const noted = [...notes.keys()];
  if (noted.length === 0) return;
  const lives = new Set(containers.map(lifeOf));
  for (const life of noted) if (!lives.has(life)) notes.delete(life);
}
