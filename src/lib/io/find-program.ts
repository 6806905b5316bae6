// Finds out whether a program is installed, and where.

import { accessSync, constants, statSync } from "node:fs";
import { delimiter, isAbsolute, join, resolve } from "node:path";
import { toolEnvironment } from "./run-tool.ts";

/**
 * Returns the absolute path of the first executable file with this name. A name that contains a
 * slash is a path, as in a shell. By default, searches the `PATH` with which tools and hooks run.
 */
export function findProgram(
  name: string,
  searchPath = toolEnvironment()["PATH"] ?? "",
): string | undefined {
  const candidates = name.includes("/") ? [resolve(name)] : listProgramPaths(name, searchPath);
  return candidates.find(isExecutableFile);
}

/** The paths to try, in order. Skips relative entries, which depend on the working directory. */
export function listProgramPaths(name: string, searchPath: string): readonly string[] {
  return searchPath
    .split(delimiter)
    .filter((directory) => isAbsolute(directory))
    .map((directory) => join(directory, name));
}

function isExecutableFile(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
