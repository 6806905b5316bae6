// Runs the programs that manage pools, and adds remedies to their errors.

import { stat } from "node:fs/promises";
import type { Abortable } from "../../../../lib/index.ts";
import { type ProgramOptions, runProgram, streamProgram } from "../../../../lib/io/run-program.ts";

type Command = readonly string[];

const remedies: readonly (readonly [RegExp, string])[] = [
  [/No space left/, "Free space on this node's disk, or delete snapshots."],
  [
    /Input\/output error/,
    "`dmesg` names the damaged file or disk. Before Linux 6.15, or 6.12.77 in that series, writing with O_DIRECT can cause this: turn it off in the application.",
  ],
];

export function run(command: Command, options: ProgramOptions = {}): Promise<string> {
  return runProgram(command, { ...options, formatFailure });
}

export function streamOutput(command: Command, options: ProgramOptions) {
  return streamProgram(command, { ...options, formatFailure });
}

function formatFailure(command: Command, stderr: string): string {
  const name = command.slice(0, 3).filter((word) => /^[a-z][a-z.]*$/.test(word));
  const cause = /^ERROR: (.*)/m.exec(stderr)?.[1] ?? stderr.trim().split("\n")[0];
  const remedy = remedies.find(([pattern]) => pattern.test(stderr))?.[1] ?? "";
  return `${name.join(" ")} failed: ${cause?.replace(/\.$/, "") || "it gave no reason"}. ${remedy}`.trim();
}

/** The disk space of a directory's files. */
export async function measureDirectory(path: string, options: Abortable): Promise<number> {
  await stat(path);
  let output = "";
  try {
    for await (const chunk of streamOutput(["du", "-sB1", `${path}/.`], options)) output += chunk;
  } catch (error) {
    // It also fails if the application deletes a file meanwhile, but still prints the total.
    if (output === "") throw error;
  }
  return Number.parseInt(output, 10);
}
