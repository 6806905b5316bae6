import { createHash } from "node:crypto";
import {
  normalizeTarPath,
  readTarEntries,
  type TarEntry,
  verifyTarComplete,
} from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";

const directory = "directory";

/**
 * The paths in an archive, with a digest of what each holds. Unlike a fingerprint, it does not
 * depend on the tool that wrote the archive, nor on owners and modes, which file servers map.
 */
export class ArchiveInventory {
  readonly #contents = new Map<string, string>();

  static async of(archive: AsyncIterable<Uint8Array>): Promise<ArchiveInventory> {
    const inventory = new ArchiveInventory();
    for await (const _ of inventory.record(archive));
    return inventory;
  }

  /** Passes an archive on unchanged, and adds its entries. */
  record(archive: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    return verifyTarComplete(archive, (entry) => this.#add(entry));
  }

  /** Whether it has anything but directories. */
  get hasFiles(): boolean {
    return this.#contents.values().some((content) => content !== directory);
  }

  /** The distinct path components at a depth; 0 is the top level. */
  namesAt(depth: number): ReadonlySet<string> {
    return new Set(
      this.#contents.keys().flatMap((path) => path.split("/").slice(depth, depth + 1)),
    );
  }

  /** A path that `other` lacks or has with other content, quoted for a message. */
  findMismatch(other: ArchiveInventory): string | undefined {
    const path = this.#contents
      .keys()
      .find((each) => other.#contents.get(each) !== this.#contents.get(each));
    return path && JSON.stringify(Buffer.from(path, "latin1").toString());
  }

  async *#add({ type, path, link, body }: TarEntry): AsyncGenerator<Uint8Array> {
    const hash = createHash("sha256");
    for await (const chunk of body) {
      hash.update(chunk);
      yield chunk;
    }
    // Devices and pipes hold no data, and not every engine may create them.
    const byType: Readonly<Record<string, string | undefined>> = {
      0: path.endsWith("/") ? directory : hash.digest("base64"),
      1: this.#contents.get(normalizeTarPath(link)),
      2: `link to ${link}`,
      5: directory,
    };
    const content = byType[type];
    if (content !== undefined && isContent(path))
      this.#contents.set(normalizeTarPath(path), content);
  }
}

/** Reads only as far as the first entry that a new file system would not have. */
export async function hasEntries(archive: AsyncIterable<Uint8Array>): Promise<boolean> {
  for await (const { path } of readTarEntries(archive)) if (isContent(path)) return true;
  return false;
}

function isContent(path: string): boolean {
  return !["", "lost+found"].includes(normalizeTarPath(path));
}
