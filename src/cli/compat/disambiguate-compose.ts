import type { Command } from "commander";
import { splitAtCommand } from "../session/command-tree.ts";

const fileFlag = /^(?:-f$|--file\b)/;
const projectFlag = /^(?:-p$|--project-name\b)/;
const dockerPrefix = /^(?:docker|compose|docker-compose)$/;

/**
 * Rewrites `run` and `logs -n`, which mean something else in Compose, if the rest of the command
 * line shows that Compose's meaning is intended.
 */
export function disambiguateCompose(program: Command, argv: readonly string[]): readonly string[] {
  const { before, words } = splitAtCommand(program, argv);
  const has = (pattern: RegExp, among: readonly string[] = before) =>
    among.some((word) => pattern.test(word));
  // With -f, the argument is a service of that file and not an image.
  if (words[0] === "run" && has(fileFlag) && !has(dockerPrefix)) return ["compose", ...argv];
  const namesProject = has(dockerPrefix) || has(fileFlag) || has(projectFlag, argv);
  if (words[0] !== "logs" || !namesProject) return argv;
  const isTail = (word: string, at: number) => word === "-n" && /^\d+$/.test(words[at + 1] ?? "");
  return [...before, ...words.map((word, at) => (isTail(word, at) ? "--tail" : word))];
}
