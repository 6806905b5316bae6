// Safely extracts an untrusted tar stream from a container for `skein cp`.

import { randomBytes } from "node:crypto";
import { createWriteStream } from "node:fs";
import { chmod, lchown, link, lstat, lutimes, mkdir, rename, rm, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { extract, type Header } from "tar-stream";
import { codeOf } from "../../../lib/index.ts";
import { syncDirectory, syncEntries } from "../../../lib/io/atomic-file.ts";
import { CliError } from "../../session/cli-error.ts";
import type { CopyDestination } from "./destination.ts";

export type UnpackOptions = CopyDestination & {
  /** The root name in the archive, or `.` if it has only a folder's contents. */
  readonly root: string;
  /** If false, files belong to the current user and lose their setuid and setgid bits. */
  readonly keepsOwners: boolean;
  /** Called for each skipped device, pipe or socket. */
  readonly onSkipped: (path: string) => void;
};

/**
 * Writes only inside the destination: rejects `..`, never follows links, and replaces files
 * atomically.
 */
export async function unpack(
  archive: AsyncIterable<Uint8Array>,
  options: UnpackOptions,
): Promise<void> {
  const unpacker = new Unpacker(options);
  const entries = extract();
  const feeding = pipeline(archive, entries as unknown as NodeJS.WritableStream);
  feeding.catch(() => undefined); // The loop below receives the error.
  for await (const entry of entries) {
    await unpacker.add(entry.header, entry as AsyncIterable<Uint8Array>);
    entry.resume();
  }
  await feeding;
  await unpacker.finish();
}

class Unpacker {
  readonly #options: UnpackOptions;
  /** The destination path of the archive's root. */
  readonly #path: string;
  /** Paths verified to be real folders. A folder is never replaced, so this stays true. */
  readonly #folders: Set<string>;
  /** Folder modes and times are set last: a mode may forbid writing, and writing changes times. */
  readonly #unfinished: (readonly [string, Header])[] = [];
  readonly #written: string[] = [];

  constructor(options: UnpackOptions) {
    this.#options = options;
    this.#path = join(options.folder, options.name);
    this.#folders = new Set([join(options.folder)]);
  }

  async add(header: Header, body: AsyncIterable<Uint8Array>): Promise<void> {
    const path = this.#resolvePath(header.name);
    switch (header.type) {
      case "directory":
        // An existing destination folder keeps its mode.
        if (path === join(this.#options.folder)) return;
        await this.#makeFolder(path, 0o700);
        this.#unfinished.push([path, header]);
        return;
      case "file":
      case "contiguous-file":
        return await this.#put(path, async (part) => {
          await pipeline(body, createWriteStream(part, { flags: "wx", mode: 0o600 }));
          await this.#applyMetadata(part, header);
        });
      case "symlink":
        return await this.#put(path, async (part) => {
          await symlink(header.linkname ?? "", part);
          await this.#applyMetadata(part, header);
        });
      case "link": {
        const first = this.#resolvePath(header.linkname ?? "");
        if (!this.#folders.has(dirname(first))) throw pathEscapeError(header.name);
        return await this.#put(path, async (part) => {
          // Some systems would follow a link here.
          if ((await lstat(first)).isSymbolicLink()) throw pathEscapeError(header.name);
          await link(first, part);
        });
      }
      default:
        this.#options.onSkipped(path);
    }
  }

  async finish(): Promise<void> {
    for (const [path, header] of this.#unfinished.toReversed())
      await this.#applyMetadata(path, header);
    await syncEntries([...this.#written, ...this.#folders]);
    await syncDirectory(this.#options.folder); // It may be named by a symlink.
  }

  #resolvePath(name: string): string {
    const { root } = this.#options;
    const parts = name.split("/").filter((part) => part !== "" && part !== ".");
    if (parts.includes("..") || (root !== "." && parts.shift() !== root))
      throw pathEscapeError(name);
    // The tar library decodes invalid bytes as U+FFFD, so two names could collide.
    if (name.includes("\ufffd")) {
      throw new CliError(
        "failed",
        `The name "${name}" is not UTF-8. Copy to - and unpack that with tar.`,
      );
    }
    return join(this.#path, ...parts);
  }

  async #makeFolder(path: string, mode: number): Promise<void> {
    if (this.#folders.has(path)) return;
    await this.#makeFolder(dirname(path), 0o777);
    await mkdir(path, mode).catch(async (error: unknown) => {
      if (codeOf(error) !== "EEXIST") throw error;
      if ((await lstat(path)).isDirectory()) return;
      throw new CliError(
        "conflict",
        `${path} is a file or a link, and cannot be replaced by a folder. Remove it, or choose another destination.`,
      );
    });
    this.#folders.add(path);
  }

  async #put(path: string, make: (part: string) => Promise<void>): Promise<void> {
    const conflictError = () =>
      new CliError(
        "conflict",
        `${path} is a folder, and cannot be replaced by a file. Remove it, or choose another destination.`,
      );
    if (this.#folders.has(path)) throw conflictError();
    await this.#makeFolder(dirname(path), 0o777);
    const part = join(dirname(path), `.skein-${randomBytes(8).toString("hex")}.part`);
    try {
      await make(part);
      await rename(part, path);
      this.#written.push(path);
    } catch (error) {
      if (codeOf(error) === "EISDIR") throw conflictError();
      // Report the destination path instead of the temporary one.
      throw error instanceof Error && "path" in error ? Object.assign(error, { path }) : error;
    } finally {
      await rm(part, { force: true });
    }
  }

  async #applyMetadata(path: string, header: Header): Promise<void> {
    const { keepsOwners } = this.#options;
    const { type, mode, mtime } = header;
    const { uid = header.uid, gid = header.gid } = (header.pax ?? {}) as Record<string, string>;
    if (keepsOwners) await lchown(path, Number(uid), Number(gid));
    const allowed = keepsOwners || type === "directory" ? 0o7777 : 0o777;
    if (type !== "symlink") await chmod(path, mode & allowed);
    await lutimes(path, mtime, mtime);
  }
}

function pathEscapeError(name: string): CliError {
  return new CliError(
    "failed",
    `The container's archive contains "${name}", which points outside the destination. The copy was stopped. To inspect the archive, copy to - and list it with tar.`,
  );
}
