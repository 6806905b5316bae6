import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { PassThrough } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { writeFileAtomic } from "../../lib/io/atomic-file.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Writes an archive atomically to a new file, or to stdout for `-`. */
export async function saveArchive(
  session: Session,
  archive: AsyncIterable<Uint8Array>,
  { file, isCompressed }: { readonly file: string; readonly isCompressed: boolean },
): Promise<void> {
  const packing = isCompressed ? createGzip({ level: 1 }) : new PassThrough();
  if (file === "-") {
    if (process.stdout.isTTY)
      throw new CliError("usage", "Cannot write an archive to a terminal. Name a file.");
    return await pipeline(archive, packing, process.stdout, { end: false });
  }
  const path = resolve(session.workingDirectory, file);
  if (existsSync(path)) throw new CliError("conflict", `${file} already exists. Name a new file.`);
  if (!existsSync(dirname(path)))
    throw new CliError(
      "usage",
      `There is no directory ${dirname(path)} for ${file}. Create it first.`,
    );
  pipeline(archive, packing).catch(() => undefined); // The reader of `packing` gets the error.
  await writeFileAtomic(path, packing, { isShared: true }).finally(() => packing.destroy());
}
