// Reads and writes a volume's files through the container engine's archive API.

import { Readable } from "node:stream";
import { extract, type Header, pack } from "tar-stream";
import type { VolumeStore } from "../../../agent/runtime/index.ts";
import { type Abortable, codeOf } from "../../../lib/index.ts";
import type { FoundEntry, SyncStep } from "../merge.ts";
import { parentOf } from "../paths.ts";
import type { ApplyStepsOptions, VolumeFolder } from "../volume-folder.ts";
import { digestContent, digestStream } from "./digest.ts";

/** Up to this many paths are requested individually. For more, the whole volume is read. */
const maxIndividualReads = 16;

/**
 * Volume access for a daemon that is not root or runs in a container. Archives can add and replace
 * files, but not delete them.
 */
export class EngineFolder implements VolumeFolder {
  readonly identity = "";
  readonly mountpoint: string;
  readonly #volumes: VolumeStore;
  readonly #name: string;

  constructor(
    volumes: VolumeStore,
    volume: { readonly name: string; readonly mountpoint: string },
  ) {
    this.#volumes = volumes;
    this.#name = volume.name;
    this.mountpoint = volume.mountpoint;
  }

  async inspect(
    paths: readonly string[],
    { signal }: Abortable,
  ): Promise<ReadonlyMap<string, FoundEntry>> {
    const found = new Map<string, FoundEntry>();
    if (paths.length > maxIndividualReads) {
      const requested = new Set(paths);
      for await (const entry of this.#entries("", signal)) {
        const path = entry.header.name.replace(/^\.\/|\/$/g, "");
        if (requested.has(path)) found.set(path, await toFoundEntry(entry.header, entry));
        else entry.resume();
      }
      return found;
    }
    for (const path of paths.toSorted()) {
      if (path !== "" && found.get(parentOf(path))?.kind !== "directory") continue;
      for await (const entry of this.#entries(path, signal)) {
        found.set(path, await toFoundEntry(entry.header, entry));
        break;
      }
    }
    return found;
  }

  unsupported(steps: readonly SyncStep[]): readonly SyncStep[] {
    return steps.filter(({ kind }) => kind === "remove");
  }

  async apply(steps: readonly SyncStep[], { readBytes, signal }: ApplyStepsOptions): Promise<void> {
    if (steps.length === 0) return;
    const archive = pack();
    for (const { kind, entry } of steps) {
      if (kind === "remove") continue;
      const { path, mode, uid, gid, content } = entry;
      // Also set in PAX records, because the tar header holds only small ids.
      const header = { name: `./${path}`, mode, uid, gid, pax: { uid: `${uid}`, gid: `${gid}` } };
      if (entry.kind === "directory") archive.entry({ ...header, type: "directory" });
      else if (entry.kind === "link")
        archive.entry({ ...header, type: "symlink", linkname: content });
      else {
        const bytes = Buffer.from(await readBytes(entry));
        // Setting a mode requires rewriting the file, which must not undo the application's
        // changes.
        if (kind === "put" || digestContent(bytes) === content) archive.entry(header, bytes);
      }
    }
    archive.finalize();
    await this.#volumes.write(this.#name, Readable.from(archive), { signal });
  }

  async watch(): Promise<undefined> {
    return undefined;
  }

  async *#entries(path: string, signal: AbortSignal) {
    const source = Readable.from(this.#volumes.read(this.#name, { path: path || ".", signal }));
    const entries = extract();
    source.on("error", (error) => entries.destroy(error)).pipe(entries);
    try {
      yield* entries;
    } catch (error) {
      if (codeOf(error) !== "not_found") throw error;
    } finally {
      // An error passed here would be thrown into the reader and reported as an engine failure.
      source.destroy();
      if (!source.closed) await new Promise((resolve) => source.once("close", resolve));
    }
  }
}

async function toFoundEntry(header: Header, body: AsyncIterable<unknown>): Promise<FoundEntry> {
  const { type, mode = 0, uid = 0, gid = 0, linkname } = header;
  const found = {
    content: await digestStream(Readable.from(body)),
    mode: mode & 0o7777,
    uid,
    gid,
  };
  if (type === "file") return { ...found, kind: "file" };
  if (type === "symlink") return { ...found, kind: "link", content: linkname ?? "" };
  return { ...found, kind: type === "directory" ? type : "other", content: "" };
}
