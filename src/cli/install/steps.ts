import { rm, rmdir } from "node:fs/promises";
import { dirname } from "node:path";
import { messageOf } from "../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../lib/io/atomic-file.ts";
import type { Session } from "../session/session.ts";
import { textOf } from "./system.ts";

/** One change to the machine. A dry run and the real one print the same list of these. */
export type Step = {
  readonly says: string;
  readonly take: () => Promise<unknown>;
  /** Also of a step that was taken by half. */
  readonly undo?: () => Promise<unknown>;
};

export function listOf(steps: readonly Step[]): string {
  return steps.map(({ says }) => `  ${says}\n`).join("");
}

/** In their order. When one fails, it and those before it are undone, the last first. */
export async function takeSteps(
  { note, signal }: Pick<Session, "note" | "signal">,
  steps: readonly Step[],
): Promise<void> {
  const begun: Step[] = [];
  try {
    for (const step of steps) {
      signal.throwIfAborted();
      note(listOf([step]));
      begun.unshift(step);
      await step.take();
    }
  } catch (error) {
    for (const { says, undo } of begun) {
      await undo?.().catch((cause) => note(`not undone: ${says}: ${messageOf(cause)}\n`));
    }
    throw error;
  }
}

/** No step where the file says that already. */
export function writing(path: string, text: string, mode: number): readonly Step[] {
  const before = textOf(path);
  if (before === text) return [];
  const write = async (content: string) => {
    createDirectorySync(dirname(path), { mode: 0o755 });
    await writeFileAtomic(path, content, { mode });
  };
  const undo = () => (before === undefined ? removeWithFolder(path) : write(before));
  return [{ says: `write ${path}`, take: () => write(text), undo }];
}

/** The folder goes only if that was all in it. */
export async function removeWithFolder(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true });
  await rmdir(dirname(path)).catch(() => undefined);
}
