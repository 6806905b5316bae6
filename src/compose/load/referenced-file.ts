// Reads the files that a manifest refers to, such as `env_file` and `include`.

import type { ManifestProblem, Position } from "../../model/spec/service-spec.ts";
import { joinPosixPath } from "../../model/spec/storage/posix-paths.ts";
import { excerpt } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import type { ProjectBudget } from "./project-budget.ts";
import type { ManifestFile } from "./tree-builder.ts";

/** Returns a file's text, or `undefined` if it does not exist. */
export type ReadFile = (path: string) => string | UnreadableFile | undefined;

/** The relative paths of everything below a directory; `undefined` when it cannot be listed. */
export type ListFiles = (directory: string) => readonly string[] | undefined;

/** A file that exists, but cannot be read or does not contain text. */
export type UnreadableFile =
  | { readonly kind: "unreadable"; readonly reason: string }
  | { readonly kind: "no_text"; readonly problem: ManifestProblem };

export type FileContext = {
  readonly readFile: ReadFile | undefined;
  /** The path of the project directory, as seen from the working directory. */
  readonly projectPath: string;
  readonly diagnostics: Diagnostics;
  readonly budget: ProjectBudget;
};

/**
 * Reads a file, or reports why it cannot be read. Messages give its path from the working
 * directory, so that the user can open it.
 */
export function readReferencedFile(
  file: {
    /** Relative to the project directory. */
    readonly path: string;
    readonly position: Position;
    readonly isRequired?: boolean;
    /** The hint to show if the file does not exist. */
    readonly hint?: string;
  },
  { readFile, projectPath, diagnostics, budget }: FileContext,
): ManifestFile | undefined {
  const { path, position, isRequired = true, hint = "create it, or correct the path" } = file;
  if (path === "") {
    diagnostics.problem(position, "the file name is empty", "name a file, or remove the entry");
    return undefined;
  }
  const name = joinPosixPath(projectPath, path);
  const shown = excerpt(name);
  if (/^[a-z]+:\/\/|^git@|^oci:/.test(path)) {
    const message = `the remote resource \`${excerpt(path)}\` is not supported yet`;
    diagnostics.problem(position, message, "download it and use the local path");
    return undefined;
  }
  if (readFile === undefined) {
    const why = "only the CLI can read files, so deploy with `skein up`";
    diagnostics.problem(position, `\`${shown}\` cannot be read here`, why);
    return undefined;
  }
  const text = readFile(name);
  if (typeof text === "string") {
    budget.spend({ length: text.length }, position);
    return { name, text };
  }
  if (text?.kind === "no_text") {
    const { problem } = text;
    diagnostics.problem(problem.position, problem.message, problem.hint);
  } else if (text?.kind === "unreadable") {
    diagnostics.problem(
      position,
      `\`${shown}\` cannot be read: ${text.reason}`,
      "check the path and its permissions",
    );
  } else if (isRequired) {
    diagnostics.problem(position, `the file \`${shown}\` does not exist`, hint);
  }
  return undefined;
}
