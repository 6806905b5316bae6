// Reads a volume of this node as an archive, from which a database in it can start.

import { verifyTarComplete } from "../../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import { ApiError } from "../../../../api/contract/index.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { locationsOfVolume, recordNameOf, storageOf } from "../../../../model/state/index.ts";
import { declaredProtection } from "../../../../model/state/volumes/declared-protection.ts";
import type { LocalVolumes } from "../local-volumes.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import {
  type Capture,
  captureDatabases,
  hasDatabaseStarted,
  InconsistentDataError,
} from "./capture-databases.ts";
import { findVolumeDirectory, type LiveData } from "./live-data.ts";
import { readArchive } from "./read-archive.ts";
import { saveRedis } from "./save-redis.ts";

/** Disposal deletes the copy or the dump that it needed. */
export type OpenExport = AsyncDisposable & {
  /** The files are from one instant, although tasks write to them. */
  readonly wasPaused: boolean;
  /** Says that the archive has a dump, which must be loaded. */
  readonly warning: string | undefined;
  read(options: Abortable): AsyncIterable<Uint8Array>;
};

const remedy = "To stop its tasks for the export, add --stop, or `stop: true` to `x-export`.";

export async function openExport(
  deps: VolumeDeps,
  local: LocalVolumes,
  volume: string,
  { signal }: Abortable,
): Promise<OpenExport> {
  await using held = new AsyncDisposableStack();
  const named = nameData(deps, volume);
  if (!named.acceptsLive) await saveRedis(deps, named, { signal });
  const data = await describeVolume(deps, local, named, { signal });
  const captures = await captureDatabases(deps, data ? [data] : [], { held, signal });
  const capture = captures.get(volume);
  if (capture?.error) throw toApiError(capture.error);
  async function* read(options: Abortable) {
    if (data === undefined || capture === undefined)
      return yield* verifyTarComplete(local.store.read(volume, options));
    try {
      yield* readArchive(local, data, capture, options);
    } catch (error) {
      throw error instanceof InconsistentDataError ? toApiError(error) : error;
    }
    if (hasDatabaseStarted(deps, data, capture))
      throw new ApiError("conflict", `The database in ${volume} has started meanwhile. Try again.`);
  }
  const wasPaused = capture?.copy !== undefined;
  return Object.assign(held.move(), { wasPaused, warning: describeDump(capture), read });
}

function nameData(deps: VolumeDeps, volume: string): Omit<LiveData, "parts"> {
  const state = deps.state.get();
  const name = recordNameOf(state, volume);
  const { backup, coverage } = declaredProtection(state, name);
  const kind = storageOf(state).get(name)?.kind ?? "volume";
  return { name, volume, kind, acceptsLive: (coverage ?? backup)?.acceptsLive };
}

/** Undefined for a pooled volume, which is read from a snapshot, and for a missing one. */
async function describeVolume(
  deps: VolumeDeps,
  local: LocalVolumes,
  data: Omit<LiveData, "parts">,
  options: Abortable,
) {
  const { volume } = data;
  const [view] = await local.views(volume, options);
  if (view === undefined || view.role !== undefined) return undefined;
  const { container, target } =
    locationsOfVolume(deps.state.get(), volume)
      .flatMap(({ imageVolumes = [] }) => imageVolumes)
      .find((anonymous) => anonymous.name === volume) ?? {};
  const path = await findVolumeDirectory(local, view, options);
  return { ...data, parts: [{ path, container, target }] };
}

function describeDump({ command }: Partial<Capture> = {}): string | undefined {
  if (command === undefined) return undefined;
  const warning = `The database could not be paused, so its files may be corrupt. Load the dump that the archive has for ${command.dump}.`;
  return command.limit ? `${warning} ${command.limit}` : warning;
}

function toApiError({ message }: InconsistentDataError): ApiError {
  return new ApiError("conflict", `${message} ${remedy}`);
}
