// Has the engine read a volume, or its copy, as a tar archive.

import { verifyTarComplete } from "../../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { databaseNames } from "../../../../model/state/backups/live-database.ts";
import type { LocalVolumes } from "../local-volumes.ts";
import { type Capture, InconsistentDataError } from "./capture-databases.ts";
import { watchForDatabases } from "./find-database.ts";
import type { LiveData } from "./live-data.ts";

/** Fails at a running database that nothing has shown before, since only the engine sees the files. */
export function readArchive(
  { store }: LocalVolumes,
  { volume, parts: [part], acceptsLive }: LiveData,
  { copy, isIdle, hasDump }: Capture,
  options: Abortable,
): AsyncIterable<Uint8Array> {
  if (copy) {
    const signal = AbortSignal.any([options.signal, copy.signal]);
    return verifyTarComplete(store.read(volume, { copy: copy.base + part?.path, signal }));
  }
  const archive = store.read(volume, options);
  if (part?.path || isIdle || acceptsLive || hasDump) return verifyTarComplete(archive);
  return watchForDatabases(archive, ({ type }) => {
    throw new InconsistentDataError(
      `It has a running ${databaseNames[type]} database, whose files the daemon cannot read directly.`,
    );
  });
}
