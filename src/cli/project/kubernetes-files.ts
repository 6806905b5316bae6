// Recognizes Kubernetes manifests among the files of `-f`.

import { readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { readTextFile } from "../session/text-file.ts";

export function isKubernetesManifest({ text }: { readonly text: string }): boolean {
  if (/^\s*\{\s*"/.test(text))
    return /"apiVersion"\s*:/.test(text) && !/"services"\s*:\s*\{/.test(text);
  // A document that was pasted from a page may be indented as a whole.
  const yaml = text.replace(/^\ufeff/, "");
  const [, indent = ""] = /^( *)[\w"'{]/m.exec(yaml) ?? [];
  const hasKey = (key: string) =>
    new RegExp(`^(?:${indent})?(?:\\{ *)?["']?${key}["']? *:`, "m").test(yaml);
  return hasKey("apiVersion") && !hasKey("services") && !hasKey("include");
}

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
