// Recognizes Kubernetes manifests among the files of `-f`.

import { globSync, readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import {
  isKubernetesManifest,
  kustomizationNames,
  selectDocuments,
} from "../../compose/load/file-kinds.ts";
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

/**
 * Replaces a directory of Kubernetes manifests with the YAML and JSON files in it. Like kubectl it
 * skips subdirectories, which often hold other environments, but it names them.
 */
export function expandDirectories<Flags extends { readonly file?: readonly string[] }>(
  session: Session,
  flags: Flags,
): Flags {
  if (flags.file === undefined) return flags;
  const { workingDirectory } = session;
  const file = flags.file.flatMap((name) => {
    const warn = (text: string) => session.note(`warning: ${text}\n`);
    const files = selectDocuments(listEntries(session, name), warn);
    refuseKustomization([name, ...files]);
    return files.some((entry) => isManifest(session, entry)) ? files : name;
  });
  const included = new Set(file.map((name) => resolve(workingDirectory, name)));
  for (const name of flags.file) {
    const skipped = listNestedDocuments(session, name).filter(
      (nested) => !included.has(resolve(workingDirectory, nested)) && isManifest(session, nested),
    );
    if (skipped.length === 0) continue;
    const directories = [...new Set(skipped.map(dirname))].sort().join(", ");
    const problem = `${name}: the manifests in its subdirectories are not read: ${directories}. Name each one that you need with -f.`;
    const hasOwnManifests = !file.includes(name);
    if (!hasOwnManifests) throw new CliError("usage", problem);
    session.note(`warning: ${problem}\n`);
  }
  return { ...flags, file };
}

/** Goes by name, because a kustomization needs neither `apiVersion` nor `kind`. */
function refuseKustomization(names: readonly string[]): void {
  const found = names.find((name) => kustomizationNames.includes(basename(name)));
  if (found === undefined) return;
  throw new CliError(
    "usage",
    `${found} is a kustomization. Pipe the output of \`kubectl kustomize ${dirname(found)}\` into this command with \`-f -\`, or deploy it as a Git source.`,
  );
}

function isManifest({ workingDirectory }: Session, name: string): boolean {
  const text = readTextFile(resolve(workingDirectory, name), name);
  return typeof text === "string" && isKubernetesManifest({ text });
}

function listNestedDocuments(session: Session, directory: string): readonly string[] {
  const exclude = (path: string) => basename(path) === "node_modules";
  return listEntries(session, directory)
    .filter((entry) => !exclude(entry))
    .flatMap((entry) => {
      const cwd = resolve(session.workingDirectory, entry);
      return globSync("**/*.{yaml,yml,json}", { cwd, exclude }).map((name) => join(entry, name));
    });
}

/** The paths in a directory, except hidden ones. */
function listEntries({ workingDirectory }: Session, directory: string): readonly string[] {
  try {
    return readdirSync(resolve(workingDirectory, directory))
      .filter((name) => !name.startsWith("."))
      .sort()
      .map((name) => join(directory, name));
  } catch {
    // It is a file, or reading it will report the problem.
    return [];
  }
}
