// Content digests for file sync, and the volume names derived from paths.

import { createHash, hash } from "node:crypto";

export function digestContent(bytes: Uint8Array | string): string {
  return `sha256:${hash("sha256", bytes)}`;
}

export async function digestStream(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const sum = createHash("sha256");
  for await (const chunk of chunks) sum.update(chunk);
  return `sha256:${sum.digest("hex")}`;
}

/** Ends with a digest, so that `./a/b` collides with neither `./a-b` nor a declared volume. */
export function syncedVolumeName(namespace: string, path: string): string {
  const words = path.match(/[A-Za-z0-9]+/g)?.join("-") ?? "files";
  return `${namespace}_${words.slice(0, 60)}-${digestContent(path).slice(-8)}`;
}

/** Extracts the namespace from a name built by {@link syncedVolumeName}. */
export function namespaceOfVolume(name: string): string {
  return name.replace(/_[^_]*$/, "");
}
