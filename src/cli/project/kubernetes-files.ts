// Recognizes Kubernetes manifests among the files of `-f`.

import { readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Session } from "../session/session.ts";
import { readTextFile } from "../session/text-file.ts";

export function isKubernetesManifest({ text }: { readonly text: string }): boolean {
  return /^\s*\{/.test(text)
    ? /"apiVersion"\s*:/.test(text) && !/"services"\s*:\s*\{/.test(text)
    : /^["']?apiVersion["']? *:/m.test(text) && !/^(?:services|include):/m.test(text);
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
