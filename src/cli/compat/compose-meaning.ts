import type { Command } from "commander";
import { splitAtCommand } from "../session/command-tree.ts";

const ofFile = /^(?:-f$|--file\b)/;
const ofProject = /^(?:-p$|--project-name\b)/;
const ofDocker = /^(?:docker|compose|docker-compose)$/;

/**
 * `run` and `logs -n` mean something else to Compose than to us. Where the rest of the line shows
 * that Compose's meaning is meant, this is the line that has it; else the line as it is.
 */
export function withComposeMeaning(program: Command, argv: readonly string[]): readonly string[] {
  const { before, words } = splitAtCommand(program, argv);
  const has = (pattern: RegExp, among: readonly string[] = before) =>
    among.some((word) => pattern.test(word));
  // Who names a file means its service, and no image of that name.
  if (words[0] === "run" && has(ofFile) && !has(ofDocker)) return ["compose", ...argv];
  const namesProject = has(ofDocker) || has(ofFile) || has(ofProject, argv);
  if (words[0] !== "logs" || !namesProject) return argv;
  const isTail = (word: string, at: number) => word === "-n" && /^\d+$/.test(words[at + 1] ?? "");
  return [...before, ...words.map((word, at) => (isTail(word, at) ? "--tail" : word))];
}
