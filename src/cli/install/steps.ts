import { rm, rmdir } from "node:fs/promises";
import { dirname } from "node:path";
import { messageOf } from "../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../lib/io/atomic-file.ts";
import type { Session } from "../session/session.ts";
import { readTextIfExists } from "./system.ts";

/** One reversible install or uninstall step. A dry run prints the same steps as a real run. */
export type InstallStep = {
  readonly description: string;
  readonly apply: () => Promise<unknown>;
  /** Must also handle a partly applied step. */
  readonly undo?: () => Promise<unknown>;
};

export function formatSteps(steps: readonly InstallStep[]): string {
  return steps.map(({ description }) => `  ${description}\n`).join("");
}

/** Applies steps in order. If one fails, undoes it and the earlier ones in reverse. */
export async function applySteps(
  { note, signal }: Pick<Session, "note" | "signal">,
  steps: readonly InstallStep[],
): Promise<void> {
  const started: InstallStep[] = [];
  try {
    for (const step of steps) {
      signal.throwIfAborted();
      note(formatSteps([step]));
      started.unshift(step);
      await step.apply();
    }
  } catch (error) {
    for (const { description, undo } of started) {
      await undo?.().catch((cause) =>
        note(`could not undo: ${description}: ${messageOf(cause)}\n`),
      );
    }
    throw error;
  }
}

/** Plans writing a file, unless it already has this content. */
export function planFileWrite(path: string, text: string, mode: number): readonly InstallStep[] {
  const before = readTextIfExists(path);
  if (before === text) return [];
  const write = async (content: string) => {
    createDirectorySync(dirname(path), { mode: 0o755 });
    await writeFileAtomic(path, content, { mode });
  };
  const undo = () => (before === undefined ? removeWithFolder(path) : write(before));
  return [{ description: `write ${path}`, apply: () => write(text), undo }];
}

/** Removes a path, and its parent folder if that is then empty. */
export async function removeWithFolder(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true });
  await rmdir(dirname(path)).catch(() => undefined);
}

export function planRemoval(path: string): InstallStep {
  return { description: `remove ${path}`, apply: () => rm(path, { recursive: true, force: true }) };
}
