// An in-memory PoolStore, in which a volume is a list of writes. It outlives a simulated daemon.

import type { Pool, PoolStore, Snapshot } from "../../../src/features/replication/pool.ts";
import { type Abortable, assert, CodedError } from "../../../src/lib/index.ts";
import { compareSnapshots, snapshotName } from "../../../src/model/state/replication/groups.ts";

type Volumes = Map<string, readonly string[]>;
type Transfer = Parameters<Pool["receive"]>[0];

export class MemoryPoolStore implements PoolStore {
  /** Delete an entry to lose a pool. */
  readonly pools = new Map<string, MemoryPool>();
  /** The writes of plain volumes, by directory. */
  readonly directories = new Map<string, readonly string[]>();
  capacityBytes = 2 ** 40;
  bytesPerWrite = 1;
  unsupported: string | undefined;
  /** Runs before each change, to delay it or make it fail. */
  beforeChange: (method: string, options: Abortable) => Promise<void> | void = () => undefined;
  readonly #name: string;
  #uuids = 0;

  /** Stores that exchange snapshots need different names. */
  constructor(name: string) {
    this.#name = name;
  }

  createUuid(): string {
    this.#uuids += 1;
    return `${this.#name}-${this.#uuids}`;
  }

  requireSpace(bytes: number): void {
    if (bytes > this.#freeBytes()) throw new Error("The disk is full.");
  }

  #freeBytes(): number {
    return this.pools.values().reduce((free, pool) => free - pool.sizeBytes, this.capacityBytes);
  }

  async probe() {
    const { unsupported } = this;
    return { freeBytes: Math.max(0, this.#freeBytes()), ...(unsupported && { unsupported }) };
  }

  async measure(directory: string) {
    return (this.directories.get(directory)?.length ?? 0) * this.bytesPerWrite;
  }

  async list() {
    return [...this.pools.keys()];
  }

  async open(group: string) {
    this.pools.get(group)?.requireIntact();
    return this.pools.get(group);
  }

  async create(group: string, sizeBytes: number, options: Abortable) {
    await this.beforeChange("create", options);
    options.signal.throwIfAborted();
    if (this.unsupported) throw new Error(this.unsupported);
    assert(!this.pools.has(group), "a pool is created once");
    this.requireSpace(sizeBytes);
    return this.pools.getOrInsert(group, new MemoryPool(this, group, sizeBytes));
  }

  async remove(group: string, options: Abortable) {
    await this.beforeChange("remove", options);
    options.signal.throwIfAborted();
    this.pools.delete(group);
  }
}

export class MemoryPool implements Pool {
  sizeBytes: number;
  isBroken = false;
  readonly #store: MemoryPoolStore;
  readonly #group: string;
  readonly #snapshots = new Map<string, { snapshot: Snapshot; readonly volumes: Volumes }>();
  #live: { readonly epoch: number; readonly volumes: Volumes; hasChanges: boolean } | undefined;
  #sequence = 0;

  constructor(store: MemoryPoolStore, group: string, sizeBytes: number) {
    this.#store = store;
    this.#group = group;
    this.sizeBytes = sizeBytes;
  }

  /** Appends to a volume in the writable data, as a task does. */
  write(volume: string, value: string): void {
    const writes = this.read(volume);
    assert(writes, "a task writes to a volume that exists");
    this.#editLive().set(volume, [...writes, value]);
  }

  /** The writes of a volume in a snapshot, or else in the writable data. */
  read(volume: string, snapshot?: Snapshot): readonly string[] | undefined {
    return (snapshot ? this.#find(snapshot) : this.#live)?.volumes.get(volume);
  }

  /** Returns a function that puts the present contents back, as an image of the disk would. */
  saveImage(): () => void {
    const [snapshots, live, sequence] = structuredClone([
      this.#snapshots,
      this.#live,
      this.#sequence,
    ] as const);
    return () => {
      this.#snapshots.clear();
      for (const [uuid, entry] of snapshots) this.#snapshots.set(uuid, entry);
      this.#live = live;
      this.#sequence = sequence;
    };
  }

  requireIntact(): void {
    if (this.isBroken || this.#store.pools.get(this.#group) !== this)
      throw new CodedError("pool_broken", "The pool is broken.");
  }

  snapshots() {
    return Array.from(this.#snapshots.values(), (each) => each.snapshot).sort(compareSnapshots);
  }

  liveEpoch() {
    return this.#live?.epoch;
  }

  async hasChanges() {
    this.requireIntact();
    return this.#live?.hasChanges ?? false;
  }

  async snapshot({ atMs, hold }: Pick<Snapshot, "atMs" | "hold">, options: Abortable) {
    await this.#beginChange("snapshot", options);
    assert(this.#live, "a snapshot is taken of writable data");
    this.#sequence += 1;
    const volumes = new Map(this.#live.volumes);
    const snapshot: Snapshot = {
      epoch: this.#live.epoch,
      sequence: this.#sequence,
      atMs,
      uuid: this.#store.createUuid(),
      volumes: [...volumes.keys()].sort(),
      ...(hold && { hold }),
    };
    this.#snapshots.set(snapshot.uuid, { snapshot, volumes });
    this.#live.hasChanges = false;
    return snapshot;
  }

  async setHold(snapshot: Snapshot, hold: Snapshot["hold"], options: Abortable) {
    await this.#beginChange("setHold", options);
    const entry = this.#find(snapshot);
    const { hold: _previous, ...rest } = entry.snapshot;
    entry.snapshot = { ...rest, ...(hold && { hold }) };
  }

  async deleteSnapshots(snapshots: readonly Snapshot[], options: Abortable) {
    await this.#beginChange("deleteSnapshots", options);
    for (const { uuid } of snapshots) this.#snapshots.delete(uuid);
  }

  async createLive(epoch: number, origin: Snapshot | undefined, options: Abortable) {
    await this.#beginChange("createLive", options);
    assert(!this.#live, "writable data is never overwritten");
    const volumes = new Map(origin && this.#find(origin).volumes);
    this.#live = { epoch, volumes, hasChanges: origin === undefined };
  }

  async deleteLive(options: Abortable) {
    await this.#beginChange("deleteLive", options);
    this.#live = undefined;
  }

  async putVolume(name: string, directory: string | undefined, options: Abortable) {
    await this.#beginChange("putVolume", options);
    const writes = directory === undefined ? [] : this.#store.directories.get(directory);
    assert(writes, "the copied directory exists");
    this.#editLive().set(name, [...writes]);
  }

  async deleteVolume(name: string, options: Abortable) {
    await this.#beginChange("deleteVolume", options);
    this.#editLive().delete(name);
  }

  pathOf(volume: string, snapshot?: Snapshot) {
    return `/${this.#group}/${snapshot ? snapshotName(snapshot) : "live"}/${volume}`;
  }

  async *send(snapshot: Snapshot, base: Snapshot | undefined, _options: Abortable) {
    this.requireIntact();
    if (base) this.#find(base);
    const content = [snapshot.uuid, base?.uuid ?? "", [...this.#find(snapshot).volumes]];
    yield Buffer.from(JSON.stringify(content));
  }

  async receive(
    { snapshot, base }: Transfer,
    stream: AsyncIterable<Uint8Array>,
    options: Abortable,
  ) {
    const text = Buffer.concat(await Array.fromAsync(stream)).toString();
    const [uuid, baseUuid, volumes]: [string, string, [string, string[]][]] = JSON.parse(text);
    await this.#beginChange("receive", options);
    if (base) this.#find(base);
    if (uuid !== snapshot.uuid || baseUuid !== (base?.uuid ?? ""))
      throw new Error("The stream is not the announced snapshot.");
    if (this.snapshots().some((each) => compareSnapshots(each, snapshot) === 0))
      throw new Error("The snapshot exists.");
    this.#snapshots.set(uuid, { snapshot, volumes: new Map(volumes) });
    if (this.#usedBytes() <= this.sizeBytes) return;
    this.#snapshots.delete(uuid);
    throw new Error("The pool is full.");
  }

  async usage() {
    this.requireIntact();
    return { sizeBytes: this.sizeBytes, usedBytes: this.#usedBytes() };
  }

  async grow(sizeBytes: number, options: Abortable) {
    await this.#beginChange("grow", options);
    this.#store.requireSpace(sizeBytes - this.sizeBytes);
    this.sizeBytes = Math.max(sizeBytes, this.sizeBytes);
  }

  async scrub(_sinceMs: number, options: Abortable) {
    await this.#beginChange("scrub", options);
  }

  /** Equal writes share their space. */
  #usedBytes(): number {
    const trees = [...this.#snapshots.values(), ...(this.#live ? [this.#live] : [])];
    const writes = trees.flatMap(({ volumes }) => [...volumes.values()].flat());
    return new Set(writes).size * this.#store.bytesPerWrite;
  }

  async #beginChange(method: string, options: Abortable): Promise<void> {
    await this.#store.beforeChange(method, options);
    options.signal.throwIfAborted();
    this.requireIntact();
  }

  #editLive(): Volumes {
    assert(this.#live, "the pool has writable data");
    this.#live.hasChanges = true;
    return this.#live.volumes;
  }

  #find({ uuid }: Snapshot) {
    const entry = this.#snapshots.get(uuid);
    assert(entry, "the snapshot exists");
    return entry;
  }
}
