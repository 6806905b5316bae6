// Prepares the data of running databases for a backup or an export. See docs/design/storage.md.

import { isSandbox } from "../../../../agent/runtime/sandbox.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import type { Database } from "../../../../model/state/backups/backup-status.ts";
import { stagedCopiesPath } from "../../../../node/paths.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { pauseLimitMs } from "./copy-paused.ts";
import { dumpDatabase } from "./dump-database.ts";
import {
  type DatabaseGroup,
  groupDatabases,
  type InspectedData,
  inspectLiveData,
} from "./group-databases.ts";
import { type LiveData, listWriters, runsDatabase } from "./live-data.ts";
import { selectSqliteFiles } from "./sqlite-overlay.ts";
import { stageFiles } from "./staging.ts";
import type { Tree } from "./walk-tree.ts";

/** How to read some data. Without `copy` and `error`, it is read in place. */
export type Capture = {
  /** No task was writing to it. */
  readonly isIdle: boolean;
  readonly database?: Database["type"] | undefined;
  /** `base` has the data's parts under their absolute paths, for as long as `signal` allows. */
  readonly copy?: Abortable & { readonly base: string };
  /** The volume has no copy, but it or another volume of its database has a dump. */
  readonly hasDump?: boolean | undefined;
  /** Set if the database's own tool has written that dump into it. */
  readonly command?: NonNullable<BackupView["command"]>;
  /** Why it cannot be read in a state that its database could start from. */
  readonly error?: InconsistentDataError;
};

/** An error whose message has only the cause. The remedy depends on what reads the data. */
export class InconsistentDataError extends Error {}

type Options = Abortable & {
  /** Takes what deletes the copies and dumps. */
  readonly held: AsyncDisposableStack;
  readonly onStep?: (step: "staging" | "dumping", volume: string) => void;
};

/** Data with a dump of the operator's needs no copy, and gets one only if that is cheap. */
const maxOptionalCopyBytes = 2 * 2 ** 30;

/** Returns the capture of each volume. */
export async function captureDatabases(
  deps: VolumeDeps,
  all: readonly LiveData[],
  options: Options,
): Promise<ReadonlyMap<string, Capture>> {
  const inspected = await Array.fromAsync(all, (data) => inspectLiveData(deps, data, options));
  const captures = new Map<string, Capture>();
  for (const { volume, writers, found, hasDump } of inspected)
    captures.set(volume, { isIdle: writers.length === 0, database: found[0]?.type, hasDump });
  for (const group of groupDatabases(deps, inspected)) {
    const describe = await captureGroup(deps, group, options);
    for (const { volume, found } of group.members)
      captures.set(volume, { isIdle: false, database: found[0]?.type, ...describe(volume) });
  }
  return captures;
}

/** Whether a database has started on data that was read in place because it was idle. */
export function hasDatabaseStarted(
  deps: VolumeDeps,
  data: Omit<LiveData, "parts">,
  { isIdle, database }: Capture,
): boolean {
  if (!isIdle || data.acceptsLive) return false;
  return listWriters(deps, data).some((task) => database !== undefined || runsDatabase(deps, task));
}

async function captureGroup(
  deps: VolumeDeps,
  group: DatabaseGroup,
  { held, onStep, signal }: Options,
): Promise<(volume: string) => Partial<Capture>> {
  const volumes = group.members.map(({ volume }) => volume);
  const hasDump = group.members.some((member) => member.hasDump);
  let cause: string;
  try {
    onStep?.("staging", volumes[0] ?? "");
    const maxBytes = hasDump ? maxOptionalCopyBytes : undefined;
    const staged = held.use(await stageGroup(deps, group, { maxBytes, signal }));
    return (volume) => ({ copy: { base: staged.baseOf(volume), signal: staged.signal } });
  } catch (error) {
    signal.throwIfAborted();
    cause = messageOf(error).replace(/\.?$/, ".");
  }
  deps.logger.warn({ volumes, cause }, "cannot copy a database in a pause");
  if (hasDump) return () => ({ hasDump });
  try {
    const onStart = (volume: string) => onStep?.("dumping", volume);
    const { command, type, ...dump } = await dumpDatabase(deps, group, { held, onStart, signal });
    return (volume) =>
      volume === dump.volume ? { hasDump: true, command, database: type } : { hasDump: true };
  } catch (failure) {
    signal.throwIfAborted();
    const message = `Its running database cannot be copied. ${cause} Nor can it be dumped. ${messageOf(failure)}`;
    return () => ({ error: new InconsistentDataError(message) });
  }
}

async function stageGroup(
  deps: VolumeDeps,
  { members, hasServer }: DatabaseGroup,
  { maxBytes, signal }: Abortable & { readonly maxBytes: number | undefined },
) {
  const volumes = new Map<string, readonly Tree[]>();
  for (const member of members)
    volumes.set(member.volume, await listTrees(member, { hasServer, signal }));
  const listContainers = async (options: Abortable) => {
    const writers = members.flatMap((member) => listWriters(deps, member));
    if (writers.some(({ nodeId }) => nodeId !== deps.self))
      throw new Error("Tasks on other nodes write to it.");
    const running = (await deps.runtime.list(options)).filter(
      (container) => container.state.kind === "running" && !isSandbox(container),
    );
    return running.filter(({ taskId }) => writers.some(({ id }) => id === taskId));
  };
  const parent = stagedCopiesPath(deps.dataDirectory);
  const request = { parent, volumes, maxBytes, listContainers, limitMs: pauseLimitMs };
  return await stageFiles(deps, request, { signal });
}

function listTrees(
  { parts, found }: InspectedData,
  { hasServer, signal }: Abortable & { readonly hasServer: boolean },
): Promise<readonly Tree[]> {
  return Array.fromAsync(parts, async (part) => {
    const root = part.path;
    if (root === undefined) throw new Error("The daemon cannot read its files directly.");
    if (hasServer) return { root };
    const known = found.filter((database) => database.part === part).map(({ file }) => file);
    return { root, only: await selectSqliteFiles(root, known, { signal }) };
  });
}
