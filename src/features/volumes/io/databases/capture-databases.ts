// Prepares the data of running databases for a backup or an export. See docs/design/storage.md.

import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { type Abortable, codeOf, messageOf } from "../../../../lib/index.ts";
import type { Database } from "../../../../model/state/backups/backup-status.ts";
import { stagedCopiesPath } from "../../../../node/paths.ts";
import { pauseLimitMs, pauseTogether } from "../../pause-together.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { LocalParty } from "./copy-paused.ts";
import { canDump, dumpDatabase, type StoreDump } from "./dump-database.ts";
import {
  type DatabaseGroup,
  groupDatabases,
  type InspectedData,
  inspectLiveData,
} from "./group-databases.ts";
import { type LiveData, listWriters, listWritingContainers, runsDatabase } from "./live-data.ts";
import { selectSqliteFiles } from "./sqlite-overlay.ts";
import { type StagedCopy, stageFiles } from "./staging.ts";
import type { Tree } from "./walk-tree.ts";

/** How to read some data. Without `copy` and `error`, it is read in place. */
export type Capture = {
  /** No task was writing to it. */
  readonly isIdle: boolean;
  readonly database?: Database["type"] | undefined;
  /** `base` has the data's parts under their absolute paths, for as long as `signal` allows. */
  readonly copy?: Abortable & { readonly base: string };
  /** `copy` has only hard links, whose contents may change while they are read. */
  readonly isLinked?: boolean;
  /** Links have changed the ctimes of its files, and nothing else has. */
  readonly ignoresCtime?: boolean;
  /** The volume has no copy, but it or another volume of its database has a dump. */
  readonly hasDump?: boolean | undefined;
  /** Set if the database's own tool has written that dump into it. */
  readonly command?: NonNullable<BackupView["command"]>;
  /** Why it cannot be read in a state that its database could start from. */
  readonly error?: InconsistentDataError;
};

/** An error whose message has only the cause. The remedy depends on what reads the data. */
export class InconsistentDataError extends Error {}

export type CaptureOptions = Abortable & {
  /** Takes what deletes the copies and dumps. */
  readonly held: AsyncDisposableStack;
  readonly onStep?: (step: "staging" | "dumping", volume: string) => void;
  /** Takes a dump that has no room in its volume. */
  readonly storeDump?: StoreDump;
};

/** Data with a dump of the operator's needs no copy, and gets one only if that is cheap. */
const maxOptionalCopyBytes = 2 * 2 ** 30;

/** Returns the capture of each volume. */
export async function captureDatabases(
  deps: VolumeDeps,
  all: readonly LiveData[],
  options: CaptureOptions,
): Promise<ReadonlyMap<string, Capture>> {
  const inspected = await Array.fromAsync(all, (data) => inspectLiveData(deps, data, options));
  const captures = new Map(inspected.map((data) => [data.volume, describeInPlace(data)]));
  for (const group of groupDatabases(deps, inspected)) {
    const database = await DatabaseCapture.open(deps, group, options);
    await database.captureAlone();
    for (const [volume, capture] of await database.finish()) captures.set(volume, capture);
  }
  return captures;
}

export function describeInPlace({ writers, found, hasDump }: InspectedData): Capture {
  return { isIdle: writers.length === 0, database: found[0]?.type, hasDump };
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

/** Gets the files of one database from one instant, or else a dump of it. */
export class DatabaseCapture {
  readonly group: DatabaseGroup;
  /** The trees of each volume. Of large data with SQLite, they select only its files. */
  readonly volumes = new Map<string, readonly Tree[]>();
  readonly #deps: VolumeDeps;
  readonly #options: CaptureOptions;
  #staged: StagedCopy | undefined;
  /** Why it has no copy. */
  #cause: string | undefined;
  #lacksRoom = false;
  #dump: ((volume: string) => Partial<Capture>) | undefined;

  private constructor(deps: VolumeDeps, group: DatabaseGroup, options: CaptureOptions) {
    this.#deps = deps;
    this.group = group;
    this.#options = options;
  }

  static async open(deps: VolumeDeps, group: DatabaseGroup, options: CaptureOptions) {
    const capture = new DatabaseCapture(deps, group, options);
    await capture.#attempt(async () => {
      for (const member of group.members)
        capture.volumes.set(member.volume, await listTrees(member, { ...group, ...options }));
    });
    return capture;
  }

  /** Whether a dump stands in for its files. */
  get isDumped(): boolean {
    return this.#dump !== undefined;
  }

  /** Begins the copy, once. Returns undefined if there can be none. */
  async stage(): Promise<StagedCopy | undefined> {
    const [deps, { members }] = [this.#deps, this.group];
    const { held, onStep } = this.#options;
    await this.#attempt(async () => {
      if (this.#staged !== undefined) return;
      onStep?.("staging", members[0]?.volume ?? "");
      const hasDump = members.some((member) => member.hasDump);
      const request = {
        parent: stagedCopiesPath(deps.dataDirectory),
        volumes: this.volumes,
        listContainers: (options: Abortable) => listWritingContainers(deps, members, options),
        limitMs: pauseLimitMs,
        maxBytes: hasDump ? maxOptionalCopyBytes : undefined,
        isOptional: hasDump || canDump(deps, this.group),
      };
      this.#staged = held.use(await stageFiles(deps, request, this.#options));
    });
    return this.#staged;
  }

  /** Pauses only its own writers. */
  async captureAlone(): Promise<void> {
    const staged = await this.stage();
    await this.#attempt(async () => {
      await using party = new LocalParty(this.#deps, staged ? [staged] : []);
      const problem = await pauseTogether(this.#deps.clock, [party], this.#options);
      if (problem !== undefined) throw new Error(problem);
    });
    await this.#dumpIfUncopied();
  }

  /** Follows a capture, alone or with other data. */
  async finish(restOf?: Parameters<StagedCopy["finish"]>[0]): Promise<Map<string, Capture>> {
    await this.#attempt(async () => await this.#staged?.finish(restOf));
    await this.#dumpIfUncopied();
    const staged = this.#staged;
    const describe = ({ volume, found }: InspectedData): Capture => ({
      isIdle: false,
      database: found[0]?.type,
      ...(staged && { copy: { base: staged.baseOf(volume), signal: staged.signal } }),
      ...this.#dump?.(volume),
    });
    return new Map(this.group.members.map((member) => [member.volume, describe(member)]));
  }

  /** Runs a step of the copy, unless one has failed. A failure frees the room for a dump. */
  async #attempt(step: () => Promise<void>): Promise<void> {
    if (this.#cause !== undefined) return;
    try {
      await step();
    } catch (error) {
      this.#options.signal.throwIfAborted();
      this.#cause = messageOf(error).replace(/\.?$/, ".");
      this.#lacksRoom = codeOf(error) === "too_large";
      const volumes = this.group.members.map(({ volume }) => volume);
      this.#deps.logger.warn({ volumes, cause: this.#cause }, "cannot copy a database in a pause");
      await this.#staged?.[Symbol.asyncDispose]();
      this.#staged = undefined;
    }
  }

  async #dumpIfUncopied(): Promise<void> {
    if (this.#cause === undefined) return;
    const options = { ...this.#options, lacksRoom: this.#lacksRoom };
    this.#dump ??= await dumpGroup(this.#deps, this.group, this.#cause, options);
  }
}

async function dumpGroup(
  deps: VolumeDeps,
  group: DatabaseGroup,
  cause: string,
  options: CaptureOptions & { readonly lacksRoom: boolean },
): Promise<(volume: string) => Partial<Capture>> {
  if (group.members.some(({ hasDump }) => hasDump)) return () => ({ hasDump: true });
  try {
    const onStart = (volume: string) => options.onStep?.("dumping", volume);
    const { command, type, ...dump } = await dumpDatabase(deps, group, { ...options, onStart });
    return (volume) =>
      volume === dump.volume ? { hasDump: true, command, database: type } : { hasDump: true };
  } catch (failure) {
    options.signal.throwIfAborted();
    const message = `Its running database cannot be copied. ${cause} Nor can it be dumped. ${messageOf(failure)}`;
    return () => ({ error: new InconsistentDataError(message) });
  }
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
