import { rm, rmdir } from "node:fs/promises";
import { dirname } from "node:path";
import { messageOf } from "../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../lib/io/atomic-file.ts";
import type { Session } from "../session/session.ts";
import { textOf } from "./system.ts";

/** One reversible install or uninstall step. A dry run prints the same steps as a real run. */
export type Step = {
  readonly says: string;
  readonly take: () => Promise<unknown>;
  /** Must also handle a partly applied step. */
  readonly undo?: () => Promise<unknown>;
};

export function listOf(steps: readonly Step[]): string {
  return steps.map(({ says }) => `  ${says}\n`).join("");
}

/** Applies steps in order. If one fails, undoes it and the earlier ones in reverse. */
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
      await undo?.().catch((cause) => note(`could not undo: ${says}: ${messageOf(cause)}\n`));
    }
    throw error;
  }
}

/** Plans writing a file, unless it already has this content. */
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

/** Removes a path, and its parent folder if that is then empty. */
export async function removeWithFolder(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true });
  await rmdir(dirname(path)).catch(() => undefined);
}
