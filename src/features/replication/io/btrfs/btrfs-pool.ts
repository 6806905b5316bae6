/**
 * A mounted pool:
 *
 *     pool.json                       see `stateSchema`
 *     live/VOLUME                     one subvolume, so that a snapshot is one instant of all volumes
 *     live/.staging                   a volume that is being replaced or deleted
 *     snapshots/NAME/v/VOLUME         a read-only subvolume, which can only move with its directory
 *     snapshots/NAME/snapshot.json    see `recordSchema`
 *     scratch/                        snapshots that are not yet complete and on disk
 *
 * Short steps take no signal, so that a cancelled change has happened durably or not at all.
 */
import { constants } from "node:fs";
import {
  access,
  chmod,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rename,
  rm,
  stat,
} from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import {
  type Abortable,
  assert,
  type Clock,
  isFarAhead,
  messageOf,
} from "../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import { Semaphore } from "../../../../lib/semaphore.ts";
import { compareSnapshots, snapshotName } from "../../../../model/state/replication/groups.ts";
import { volumeListSchema } from "../../../../model/state/replication/volume-group.ts";
import { type Pool, PoolError, type PoolUsage, type Snapshot } from "../../pool.ts";
import { snapshotSchema } from "../../snapshot-schema.ts";
import { type Backing, requireUnused } from "./backing.ts";
import {
  deleteSubvolumes,
  deleteTree,
  exists,
  findNestedSubvolume,
  inspectSubvolume,
} from "./subvolumes.ts";
import { run, streamOutput } from "./tools.ts";

const stateSchema = z.object({
  /** The epoch of `live`. It is written while that does not exist. */
  epoch: z.int(),
  /** The highest sequence number, if no snapshot has it any more. */
  sequence: z.int(),
  scrubbedAtMs: z.number(),
});

const recordSchema = z.object({
  snapshot: snapshotSchema,
  /** The btrfs transaction that took it. Absent if it was received. */
  takenIn: z.int().optional(),
});

type State = z.infer<typeof stateSchema>;
type SnapshotRecord = z.infer<typeof recordSchema>;

export class BtrfsPool implements Pool {
  readonly #root: string;
  readonly #live: string;
  readonly #staging: string;
  readonly #backing: Backing;
  readonly #clock: Clock;
  readonly #records = new Map<string, SnapshotRecord>();
  readonly #scratchLock = new Semaphore(1);
  readonly #stateLock = new Semaphore(1);
  #state: State;
  #hasLive = false;
  #deviceId = 0;

  constructor(root: string, backing: Backing, clock: Clock) {
    this.#root = root;
    this.#live = join(root, "live");
    this.#staging = join(this.#live, ".staging");
    this.#backing = backing;
    this.#clock = clock;
    this.#state = { epoch: 0, sequence: 0, scrubbedAtMs: clock.now() };
  }

  /** Reads the pool, and undoes the changes that a crash has interrupted. */
  async load(options: Abortable): Promise<void> {
    const root = this.#root;
    this.#deviceId = (await stat(root)).dev;
    await this.check();
    for (const name of ["snapshots", "scratch"]) await mkdir(join(root, name), { recursive: true });
    this.#hasLive = await exists(this.#live);
    if (this.#hasLive || (await exists(root, "pool.json")))
      this.#state = await readJson(join(root, "pool.json"), stateSchema);
    else await this.#saveState({}, options);
    for (const name of await readdir(join(root, "snapshots"))) {
      if (await this.#forgetIfDeleted(name)) continue;
      this.#records.set(name, await readJson(this.#recordPath(name), recordSchema));
    }
    // A pool that is too full for this must still open, so that it can grow.
    await this.#clearScratch().catch(() => undefined);
    await this.#clearStaging();
    // A killed daemon may have left a snapshot that is visible, but not yet durable.
    await this.#commit();
  }

  async isMounted(): Promise<boolean> {
    return (await exists(this.#root)) && (await stat(this.#root)).dev === this.#deviceId;
  }

  /** Throws unless a write would succeed, and survive a reboot. */
  async check(): Promise<void> {
    const root = this.#root;
    if (!(await this.isMounted()))
      throw new PoolError("pool_unavailable", `The pool ${root} was unmounted. Leave it mounted.`);
    if (!(await this.#backing.isIntact())) {
      throw new PoolError(
        "pool_broken",
        `${this.#backing.path} was deleted or moved. Its data is readable in ${root} until the host reboots: copy it from there unless another node has it.`,
      );
    }
    await access(root, constants.W_OK).catch((cause: unknown) => {
      throw new PoolError(
        "pool_broken",
        `The pool ${root} has become read-only. Fix the disk error that \`dmesg\` shows, and reboot the host.`,
        { cause },
      );
    });
  }

  snapshots(): readonly Snapshot[] {
    return Array.from(this.#records.values(), ({ snapshot }) => snapshot).sort(compareSnapshots);
  }

  liveEpoch(): number | undefined {
    return this.#hasLive ? this.#state.epoch : undefined;
  }

  /** Taking a snapshot ends a transaction, so every write that it lacks is in a later one. */
  async hasChanges(options: Abortable): Promise<boolean> {
    // Dirty pages, mapped ones too, are in no transaction until they are written back.
    await this.#commit(options);
    if (!this.#hasLive) return false;
    const live = await inspectSubvolume(this.#live, options);
    const taken = this.#records.values().map(({ takenIn }) => takenIn ?? 0);
    return live.changedIn > Math.max(live.isSnapshot ? live.createdIn : 0, ...taken);
  }

  async snapshot(
    { atMs, hold }: Pick<Snapshot, "atMs" | "hold">,
    options: Abortable,
  ): Promise<Snapshot> {
    return await this.#addSnapshot(options, async (directory) => {
      await this.#clearStaging();
      const path = join(directory, "v");
      await run(["btrfs", "subvolume", "snapshot", "-r", this.#live, path]);
      const nested = await findNestedSubvolume(this.#live, options);
      if (nested !== undefined) {
        throw new Error(
          `A snapshot of ${this.#root} would leave out ${nested}, which is a btrfs subvolume. Replace it with a plain directory.`,
        );
      }
      const { uuid, createdIn } = await inspectSubvolume(path, options);
      const { epoch } = this.#state;
      const sequence = this.#highestSequence(this.snapshots()) + 1;
      const volumes = await listVolumes(path);
      const snapshot = { epoch, sequence, atMs, uuid, volumes, ...(hold && { hold }) };
      return { snapshot, takenIn: createdIn };
    });
  }

  async setHold(snapshot: Snapshot, hold: Snapshot["hold"], options: Abortable): Promise<void> {
    await this.#begin(options);
    const before = this.#requireRecord(snapshot);
    const { hold: _, ...rest } = before.snapshot;
    const record = { ...before, snapshot: { ...rest, ...(hold && { hold }) } };
    await writeFileAtomic(this.#recordPath(snapshotName(snapshot)), JSON.stringify(record));
    this.#records.set(snapshotName(snapshot), record);
  }

  async deleteSnapshots(snapshots: readonly Snapshot[], options: Abortable): Promise<void> {
    await this.#begin(options);
    const uuids = new Set(snapshots.map(({ uuid }) => uuid));
    const { deleted, kept = [] } = Object.groupBy(this.snapshots(), ({ uuid }) =>
      uuids.has(uuid) ? "deleted" : "kept",
    );
    if (deleted === undefined) return;
    const sequence = this.#highestSequence(deleted);
    if (sequence > this.#highestSequence(kept)) await this.#saveState({ sequence }, options);
    try {
      await deleteSubvolumes(deleted.map((each) => this.#subvolumeOf(each)));
    } finally {
      for (const each of deleted) await this.#forgetIfDeleted(snapshotName(each));
    }
  }

  async createLive(epoch: number, origin: Snapshot | undefined, options: Abortable): Promise<void> {
    await this.#begin(options);
    assert(!(await exists(this.#live)), "writable data is never replaced");
    if (origin) this.#requireRecord(origin);
    await this.#saveState({ epoch }, options);
    const action = origin ? ["snapshot", this.#subvolumeOf(origin)] : ["create"];
    try {
      await run(["btrfs", "subvolume", ...action, this.#live]);
      await this.#commit();
    } finally {
      this.#hasLive = await exists(this.#live);
    }
  }

  async deleteLive(options: Abortable): Promise<void> {
    await this.#begin(options);
    await requireUnused(this.#root);
    try {
      if (this.#hasLive) await deleteSubvolumes([this.#live]);
    } finally {
      this.#hasLive = await exists(this.#live);
    }
  }

  async putVolume(name: string, directory: string | undefined, options: Abortable): Promise<void> {
    const path = this.pathOf(name);
    await this.#withStaging(options, async () => {
      const copy = join(this.#staging, "new");
      await mkdir(copy);
      if (directory === undefined) await chmod(copy, 0o755);
      else await run(["cp", "--archive", "--reflink=auto", `${directory}/.`, copy], options);
      await this.#commit(options);
      if (await exists(path)) await rename(path, join(this.#staging, "old", name));
      await rename(copy, path);
    });
  }

  async deleteVolume(name: string, options: Abortable): Promise<void> {
    await this.#begin(options);
    const path = this.pathOf(name);
    if (await exists(path))
      await this.#withStaging(options, () => rename(path, join(this.#staging, "deleted")));
  }

  pathOf(volume: string, snapshot?: Snapshot): string {
    assert(isVolumeName(volume), "a volume name is a directory name");
    return join(snapshot ? this.#subvolumeOf(snapshot) : this.#live, volume);
  }

  async *send(
    snapshot: Snapshot,
    base: Snapshot | undefined,
    options: Abortable,
  ): AsyncIterable<Uint8Array> {
    for (const each of [snapshot, base]) if (each) this.#requireRecord(each);
    const parent = base ? ["-p", this.#subvolumeOf(base)] : [];
    yield* streamOutput(["btrfs", "-q", "send", ...parent, this.#subvolumeOf(snapshot)], options);
  }

  async receive(
    { snapshot, base }: { readonly snapshot: Snapshot; readonly base: Snapshot | undefined },
    stream: AsyncIterable<Uint8Array>,
    options: Abortable,
  ): Promise<void> {
    const name = snapshotName(snapshot);
    // Without --chroot, a path in the stream could lead anywhere on the host.
    const unpack = (input: AsyncIterable<Uint8Array>, directory: string) =>
      run(["btrfs", "-q", "receive", "--chroot", directory], { signal: options.signal, input });
    await this.#addSnapshot(options, async (directory) => {
      if (this.#records.has(name) || this.snapshots().some(({ uuid }) => uuid === snapshot.uuid))
        throw new Error(`The pool ${this.#root} already has snapshot ${name}.`);
      // Before 6.10.1, btrfs-progs clones only from received subvolumes. A base that was taken
      // here gets a received duplicate, which shares all its blocks.
      if (base && this.#requireRecord(base).takenIn !== undefined)
        await unpack(this.send(base, base, options), await this.#createScratch());
      await unpack(stream, directory);
      if (!(await holdsOnly(directory, snapshot, options)))
        throw new Error(`The pool ${this.#root} refused a stream that is not snapshot ${name}.`);
      // btrfs marks a subvolume as received before its data is on disk.
      await this.#commit(options);
      return { snapshot };
    });
  }

  async usage(options: Abortable): Promise<PoolUsage> {
    await this.#begin(options);
    const newest = this.snapshots().at(-1);
    const data = this.#hasLive ? this.#live : newest && this.#subvolumeOf(newest);
    return await this.#backing.usage(data, options);
  }

  async grow(sizeBytes: number, options: Abortable): Promise<void> {
    if ((await this.usage(options)).sizeBytes < sizeBytes)
      await this.#backing.grow(sizeBytes, options);
  }

  async scrub(sinceMs: number, options: Abortable): Promise<void> {
    const { scrubbedAtMs } = this.#state;
    const isRecent = scrubbedAtMs > sinceMs && !isFarAhead(scrubbedAtMs, this.#clock.now());
    // A scrub reads a whole file system, so the operator schedules that of a shared one.
    if (isRecent || this.#backing.isShared) return;
    await this.#begin(options);
    // -f ignores the status file of a scrub that a power loss has ended.
    await run(["btrfs", "scrub", "start", "-Bf", this.#root], options).catch((cause: unknown) => {
      options.signal.throwIfAborted();
      throw new Error(
        `${this.#backing.path}: ${messageOf(cause)} Check the disk, and restore the files that \`dmesg\` names from another node or a backup.`,
        { cause },
      );
    });
    await this.#saveState({ scrubbedAtMs: this.#clock.now() }, options);
  }

  async #begin({ signal }: Abortable): Promise<void> {
    signal.throwIfAborted();
    await this.check();
  }

  /** Makes all changes durable. The sync also succeeds if btrfs has given up and is read-only. */
  async #commit(options?: Abortable): Promise<void> {
    try {
      await run(["sync", "--file-system", this.#root], options);
    } finally {
      await this.check();
    }
  }

  /** Has `build` put a durable subvolume `v` into a directory, and publishes that. */
  async #addSnapshot(
    options: Abortable,
    build: (directory: string) => Promise<SnapshotRecord>,
  ): Promise<Snapshot> {
    using _lock = await this.#scratchLock.acquire(options);
    await this.check();
    // btrfs finds a base by its UUID, which a leftover with incomplete data may also have.
    await this.#clearScratch();
    try {
      const directory = await this.#createScratch();
      const record = recordSchema.parse(await build(directory));
      const name = snapshotName(record.snapshot);
      await writeFileAtomic(join(directory, "snapshot.json"), JSON.stringify(record));
      const target = join(this.#root, "snapshots", name);
      await rename(directory, target);
      await this.#commit().catch(async (error: unknown) => {
        await rename(target, directory).catch(() => undefined);
        throw error;
      });
      this.#records.set(name, record);
      return record.snapshot;
    } finally {
      await this.#clearScratch().catch(() => undefined);
    }
  }

  /** The name is new, because a killed daemon's program may still be in its last system call. */
  #createScratch(): Promise<string> {
    return mkdtemp(join(this.#root, "scratch/"));
  }

  async #clearScratch(): Promise<void> {
    const scratch = join(this.#root, "scratch");
    for (const name of await readdir(scratch)) await deleteTree(join(scratch, name));
  }

  async #withStaging(options: Abortable, change: () => Promise<void>): Promise<void> {
    await this.#begin(options);
    await this.#clearStaging();
    await mkdir(this.#staging);
    try {
      await mkdir(join(this.#staging, "old"));
      await change();
    } finally {
      await this.#clearStaging();
    }
    await this.#commit();
  }

  /** Puts back a volume whose replacement has not arrived, and deletes the rest. */
  async #clearStaging(): Promise<void> {
    if (!(await exists(this.#staging))) return;
    const old = join(this.#staging, "old");
    for (const name of (await exists(old)) ? await readdir(old) : []) {
      if (!(await exists(this.#live, name))) await rename(join(old, name), this.pathOf(name));
    }
    await deleteTree(this.#staging);
  }

  /** A snapshot ends with its subvolume. This removes what is left of it. */
  async #forgetIfDeleted(name: string): Promise<boolean> {
    const directory = join(this.#root, "snapshots", name);
    if (await exists(directory, "v")) return false;
    this.#records.delete(name);
    await rm(directory, { recursive: true, force: true });
    return true;
  }

  /** A scrub may end during another change. */
  async #saveState(change: Partial<State>, options: Abortable): Promise<void> {
    using _lock = await this.#stateLock.acquire(options);
    const state = { ...this.#state, ...change };
    await writeFileAtomic(join(this.#root, "pool.json"), JSON.stringify(state));
    this.#state = state;
  }

  #highestSequence(snapshots: readonly Snapshot[]): number {
    return Math.max(this.#state.sequence, ...snapshots.map(({ sequence }) => sequence));
  }

  #requireRecord(snapshot: Snapshot): SnapshotRecord {
    const record = this.#records.get(snapshotName(snapshot));
    if (record?.snapshot.uuid === snapshot.uuid) return record;
    throw new Error(`The pool ${this.#root} does not have snapshot ${snapshotName(snapshot)}.`);
  }

  #subvolumeOf(snapshot: Snapshot): string {
    return join(this.#root, "snapshots", snapshotName(snapshot), "v");
  }

  #recordPath(name: string): string {
    return join(this.#root, "snapshots", name, "snapshot.json");
  }
}

/** Whether a stream has produced the announced snapshot, and nothing else. */
async function holdsOnly(
  directory: string,
  { uuid, volumes }: Snapshot,
  options: Abortable,
): Promise<boolean> {
  const [entry, ...others] = await readdir(directory, { withFileTypes: true });
  if (entry?.name !== "v" || !entry.isDirectory() || others.length > 0) return false;
  const path = join(directory, "v");
  if ((await inspectSubvolume(path, options)).receivedUuid !== uuid) return false;
  return (await listVolumes(path)).join("/") === volumes.toSorted().join("/");
}

/** Leaves out symlinks, which the engine would follow when it mounts a volume. */
async function listVolumes(subvolume: string): Promise<readonly string[]> {
  const entries = await readdir(subvolume, { withFileTypes: true });
  return entries
    .flatMap((entry) => (entry.isDirectory() && isVolumeName(entry.name) ? entry.name : []))
    .sort();
}

function isVolumeName(name: string): boolean {
  return volumeListSchema.safeParse([name]).success;
}

async function readJson<T>(path: string, schema: z.ZodType<T>): Promise<T> {
  const text = await readFile(path, "utf8");
  try {
    return schema.parse(JSON.parse(text));
  } catch (cause) {
    throw new PoolError(
      "pool_broken",
      `${path} is damaged. Use another node's copy, or a backup.`,
      { cause },
    );
  }
}
