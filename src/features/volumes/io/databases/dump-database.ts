// Dumps a database with its own tool: into its volume or, without room there, into a repository.

import { posix } from "node:path";
import { type Abortable, abortOnDispose, messageOf } from "../../../../lib/index.ts";
import { containersOf } from "../../../../model/spec/index.ts";
import {
  listMountingContainers,
  type MountingContainer,
} from "../../../../model/state/backups/backup-command.ts";
import type { Database } from "../../../../model/state/backups/backup-status.ts";
import {
  dumpCommand,
  findDumpLimit,
} from "../../../../model/state/backups/database-tools/commands.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import type { DatabaseGroup, InspectedData } from "./group-databases.ts";
import type { DataPart } from "./live-data.ts";
import { findRunning, runCommandAt, type Site } from "./run-backup-command.ts";
import { watchFreeSpace } from "./staging.ts";
import { streamDump } from "./stream-dump.ts";

/** Stores a volume's dump outside the node. It may call `read` again. */
export type StoreDump = (
  volume: string,
  read: () => AsyncIterable<Uint8Array>,
) => Promise<{ readonly id: string; readonly bytes: number }>;

type Options = Abortable & {
  /** Takes what deletes the dump. */
  readonly held: AsyncDisposableStack;
  readonly onStart: (volume: string) => void;
  readonly storeDump?: StoreDump | undefined;
  /** A copy of its files does not fit, so a dump is not expected to. */
  readonly lacksRoom: boolean;
};

export const dumpName = "skein-backup.dump";
const removalTimeoutMs = 60_000;

/** Matches the name of an image or of a variable. */
const serverPatterns = [
  ["postgres", /postgres|postgis|pgvecto|timescale/i],
  ["mysql", /mysql|mariadb|percona(?!.*mongo)/i],
  ["mongodb", /mongo/i],
] as const;

export function canDump(deps: VolumeDeps, group: DatabaseGroup): boolean {
  try {
    return listSites(deps, group).length === 1;
  } catch {
    return false;
  }
}

/** @throws Error unless one dump has all databases of the group. */
export async function dumpDatabase(deps: VolumeDeps, group: DatabaseGroup, options: Options) {
  const [site, other] = listSites(deps, group);
  if (site === undefined) throw new Error("Skein knows no tool for it.");
  if (other) throw new Error("It has several databases, and a backup has one dump.");
  const { member, container, directory, path, type, file } = site;
  const dump = posix.join(directory, dumpName);
  const at = { member, container, isOwn: true };
  // SQLite's tool writes only to a file.
  const store = type === "sqlite" ? undefined : options.storeDump;
  const stream = async (to: StoreDump) => {
    const command = { command: dumpCommand({ type }), dump };
    const stored = await dumpToStore(deps, { ...at, command }, to, options);
    return { volume: member.volume, type, command: stored };
  };
  const remove = async () => {
    const command = { command: ["rm", "-f", dump], timeoutMs: removalTimeoutMs };
    await runCommandAt(deps, { ...at, command }, deps).catch((error: unknown) =>
      deps.logger.warn({ dump, error: messageOf(error) }, "cannot delete a dump"),
    );
  };
  options.onStart(member.volume);
  if (store && options.lacksRoom) {
    // A crash may have left one.
    await remove();
    return await stream(store);
  }
  options.held.defer(remove);
  using dumping = new DisposableStack();
  const lowSpace = path ? [watchFreeSpace(deps, path, { signal: abortOnDispose(dumping) })] : [];
  const signal = AbortSignal.any([options.signal, ...lowSpace]);
  const command = { command: dumpCommand({ type, file }, dump), dump };
  try {
    const written = await runCommandAt(deps, { ...at, command }, { signal });
    return { volume: member.volume, type, command: written };
  } catch (error) {
    if (store === undefined || !lowSpace[0]?.aborted) throw error;
    await remove();
    return await stream(store);
  }
}

async function dumpToStore(
  deps: VolumeDeps,
  site: Site & { readonly command: { readonly command: readonly string[] } },
  store: StoreDump,
  options: Abortable,
) {
  const { id, place } = await findRunning(deps, site, options);
  const { command, dump } = site.command;
  using reading = new DisposableStack();
  const signal = AbortSignal.any([options.signal, abortOnDispose(reading)]);
  let limit: string | undefined;
  const stored = await store(site.member.volume, async function* () {
    try {
      limit = findDumpLimit(yield* streamDump(deps.runtime, { id, command }, { signal }));
    } catch (error) {
      throw new Error(`Its command in ${place.task} failed. ${messageOf(error)}`);
    }
  });
  return { ...place, dump, bytes: stored.bytes, snapshot: stored.id, limit };
}

/** The databases that the files show or, if the daemon cannot read those, the images. */
function listSites(deps: VolumeDeps, { members, hasServer }: DatabaseGroup) {
  const byFiles = members.flatMap((member) =>
    member.found
      .filter(({ type }) => !hasServer || type !== "sqlite")
      .map((database) => {
        const mounts = listMounts(deps, member, database.part);
        const mount = mounts.find(({ server }) => server === database.type) ?? mounts[0];
        if (mount === undefined) throw new Error("No service runs it.");
        const file = posix.join(mount.directory, posix.relative(mount.subpath, database.file));
        return { ...mount, type: database.type, file };
      }),
  );
  if (byFiles.length > 0) return byFiles;
  const byImages = members.flatMap((member) =>
    member.parts.flatMap((part) => (part.path ? [] : listMounts(deps, member, part))),
  );
  const mount = byImages.find(({ server }) => server !== undefined);
  return mount?.server ? [{ ...mount, type: mount.server, file: undefined }] : [];
}

/** Where the containers of its writers have a part of some data. */
function listMounts({ state }: VolumeDeps, member: InspectedData, part: DataPart) {
  const mounts = [];
  for (const container of listMountingContainers(state.get(), member.name)) {
    const { spec } = container.storage.find(({ isWritten }) => isWritten) ?? {};
    const isOwner = part.container ? part.container === container.name : container.isMain;
    const directory = spec?.target ?? (isOwner ? part.target : undefined);
    if (!directory || !member.writers.some(({ service }) => service === container.service))
      continue;
    const [subpath, server] = [spec?.subpath ?? "", findServerType(container)];
    mounts.push({ member, container, directory, subpath, server, path: part.path });
  }
  return mounts;
}

function findServerType({ spec, name }: MountingContainer): Database["type"] | undefined {
  const own = containersOf(spec.template).find((each) => (each.name || spec.name) === name);
  const { image, environment } = own?.template ?? spec.template;
  for (const text of [image, ...Object.keys(environment)]) {
    const match = serverPatterns.find(([, pattern]) => pattern.test(text));
    if (match) return match[0];
  }
  return undefined;
}
