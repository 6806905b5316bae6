// Recognizes Kubernetes manifests among the files of `-f`.

import { readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { isKubernetesManifest } from "../../compose/load/file-kinds.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { readTextFile } from "../session/text-file.ts";

/** For the commands that read only Compose files. */
export function rejectKubernetesManifests(
  files: readonly { readonly name: string; readonly text: string }[],
): void {
  const name = files.find(isKubernetesManifest)?.name;
  if (name === undefined) return;
  throw new CliError(
    "usage",
    `${name} is written for Kubernetes, which only the commands up, plan and down read. To check it, use plan.`,
  );
}

/** Replaces a directory of Kubernetes manifests with the YAML and JSON files in it. */
export function expandDirectories<Flags extends { readonly file?: readonly string[] }>(
  { workingDirectory }: Session,
  flags: Flags,
): Flags {
  const file = flags.file?.flatMap((name) => {
    const files = listDocuments(resolve(workingDirectory, name)).map((each) => join(name, each));
    const hasManifest = files.some((each) => {
      const text = readTextFile(resolve(workingDirectory, each), each);
      return typeof text === "string" && isKubernetesManifest({ text });
    });
    return hasManifest ? files : name;
  });
  return file ? { ...flags, file } : flags;
}

function listDocuments(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
      .filter((name) => /^[^.].*\.(?:ya?ml|json)$/.test(name))
      .sort();
  } catch {
    // It is a file, or reading it will report the problem.
    return [];
  }
}
