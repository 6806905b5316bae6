// What every PoolStore must do.

import type { Test } from "tap";
import type { Pool, PoolStore, Snapshot } from "../../../src/features/replication/pool.ts";

export const options: { signal: AbortSignal } = { signal: new AbortController().signal };
export const poolBytes = 256 * 1024 ** 2;

/** A node whose pool is `g`, and on which a volume is a list of writes. */
export type PoolHost = {
  /** The store of a daemon that has just started. */
  startStore(): PoolStore;
  write(pool: Pool, volume: string, value: string): void;
  read(pool: Pool, volume: string, snapshot?: Snapshot): readonly string[] | undefined;
  createDirectory(writes: readonly string[]): string;
};

export const takeSnapshot = (pool: Pool): Promise<Snapshot> => pool.snapshot({ atMs: 1 }, options);

export function ship(from: Pool, to: Pool, snapshot: Snapshot, base?: Snapshot): Promise<void> {
  return to.receive({ snapshot, base }, from.send(snapshot, base, options), options);
}

export async function readStream(pool: Pool, snapshot: Snapshot, base?: Snapshot): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(pool.send(snapshot, base, options)));
}

export async function* streamOf(...chunks: readonly Uint8Array[]): AsyncIterable<Uint8Array> {
  yield* chunks;
}

export function createStandby(host: PoolHost, bytes = poolBytes): Promise<Pool> {
  return host.startStore().create("g", bytes, options);
}

/** A pool with the empty volume `data` in epoch 1. */
export async function createPrimary(host: PoolHost, bytes = poolBytes): Promise<Pool> {
  const pool = await createStandby(host, bytes);
  await pool.createLive(1, undefined, options);
  await pool.putVolume("data", undefined, options);
  return pool;
}

export async function reopen(host: PoolHost): Promise<Pool> {
  const pool = await host.startStore().open("g", options);
  if (pool === undefined) throw new Error("The pool is gone.");
  return pool;
}

export function testPoolContract(suite: Test, createHost: (t: Test) => PoolHost): void {
  suite.test("a pool exists from its creation until its removal, and grows", async (t) => {
    const host = createHost(t);
    const store = host.startStore();
    t.equal((await store.probe(options)).unsupported, undefined);
    t.equal(await store.open("g", options), undefined);
    await takeSnapshot(await createPrimary(host));
    t.strictSame(await store.list(options), ["g"]);
    const pool = await reopen(host);
    await pool.grow(2 * poolBytes, options);
    await pool.grow(poolBytes, options);
    t.ok((await pool.usage(options)).sizeBytes >= 2 * poolBytes, "it never shrinks");
    await t.rejects(pool.grow(2 ** 50, options));
    await store.remove("g", options);
    await store.remove("g", options);
    await t.rejects(pool.usage(options));
    await t.rejects(store.create("g", 2 ** 50, options));
    t.strictSame(await store.list(options), []);
  });

  suite.test("a pool has changes from a write until the next snapshot", async (t) => {
    const host = createHost(t);
    let pool = await createPrimary(host);
    t.equal(await pool.hasChanges(options), true, "before the first snapshot");
    const first = await takeSnapshot(pool);
    host.write(pool, "data", "a");
    t.equal(await pool.hasChanges(options), true);
    const second = await takeSnapshot(pool);
    host.read(pool, "data");
    await readStream(pool, second, first);
    await pool.deleteSnapshots([first], options);
    pool = await reopen(host);
    t.equal(await pool.hasChanges(options), false, "after reading, sending, pruning and a restart");
    await pool.deleteLive(options);
    t.equal(pool.liveEpoch(), undefined);
    await pool.createLive(2, second, options);
    t.equal(await pool.hasChanges(options), false, "in a new epoch");
    host.write(pool, "data", "b");
    await t.rejects(pool.createLive(3, second, options));
    pool = await reopen(host);
    t.strictSame([pool.liveEpoch(), await pool.hasChanges(options)], [2, true]);
  });

  suite.test("holds and used sequence numbers survive a restart", async (t) => {
    const host = createHost(t);
    const pool = await createPrimary(host);
    const first = await pool.snapshot({ atMs: 1, hold: "manual" }, options);
    const [second, third] = [await takeSnapshot(pool), await takeSnapshot(pool)];
    await pool.setHold(first, undefined, options);
    await pool.setHold(second, "diverged", options);
    await pool.deleteSnapshots([third], options);
    const after = await reopen(host);
    t.strictSame(
      after.snapshots().map(({ hold }) => hold),
      [undefined, "diverged"],
    );
    t.ok((await takeSnapshot(after)).sequence > third.sequence);
  });

  suite.test("replacing or deleting a volume leaves its snapshots unchanged", async (t) => {
    const host = createHost(t);
    const pool = await createPrimary(host);
    host.write(pool, "data", "old");
    await pool.putVolume("wal", undefined, options);
    const before = await takeSnapshot(pool);
    await pool.putVolume("data", host.createDirectory(["new"]), options);
    await t.rejects(pool.putVolume("data", "/nonexistent", options));
    await pool.deleteVolume("wal", options);
    t.strictSame([host.read(pool, "data", before), host.read(pool, "data")], [["old"], ["new"]]);
    t.strictSame([before.volumes, (await takeSnapshot(pool)).volumes], [["data", "wal"], ["data"]]);
  });

  suite.test("differences travel in every direction between three nodes", async (t) => {
    const createNode = async (create: typeof createPrimary) => {
      const host = createHost(t);
      return { host, pool: await create(host) };
    };
    const [a, b, c] = [
      await createNode(createPrimary),
      await createNode(createStandby),
      await createNode(createStandby),
    ];
    const writes: string[] = [];
    let base: Snapshot | undefined;
    const orders = [
      [a, b, c],
      [b, a, c],
      [c, a, b],
      [a, c, b],
      [c, b, a],
      [b, c, a],
    ] as const;
    for (const [primary, second, third] of orders) {
      if (base) await primary.pool.createLive(base.epoch + 1, base, options);
      const value = `write ${writes.length}`;
      writes.push(value);
      primary.host.write(primary.pool, "data", value);
      const snapshot = await takeSnapshot(primary.pool);
      await ship(primary.pool, second.pool, snapshot, base);
      await ship(second.pool, third.pool, snapshot, base);
      t.strictSame(third.host.read(third.pool, "data", snapshot), writes);
      t.strictSame(third.pool.snapshots(), primary.pool.snapshots());
      await primary.pool.deleteLive(options);
      base = snapshot;
    }
  });

  suite.test("a stream that is cut, fails or is another snapshot changes nothing", async (t) => {
    const [from, to] = [createHost(t), createHost(t)];
    const [primary, standby] = [await createPrimary(from), await createStandby(to)];
    const base = await takeSnapshot(primary);
    from.write(primary, "data", "a");
    const [snapshot, other] = [await takeSnapshot(primary), await takeSnapshot(primary)];
    await t.rejects(ship(primary, standby, snapshot, base), "without the base");
    await ship(primary, standby, base);
    await t.rejects(ship(primary, standby, base), "a second time");
    const bytes = await readStream(primary, snapshot, base);
    async function* failing() {
      yield bytes.subarray(0, 20);
      throw new Error("connection lost");
    }
    await t.rejects(standby.receive({ snapshot, base }, failing(), options), /connection lost/);
    const wrong = await readStream(primary, other, base);
    for (const chunks of [[], [bytes.subarray(0, -1)], [wrong], [bytes, wrong]])
      await t.rejects(standby.receive({ snapshot, base }, streamOf(...chunks), options));
    t.strictSame(standby.snapshots(), [base]);
    await ship(primary, standby, snapshot, base);
    t.strictSame(to.read(standby, "data", snapshot), ["a"]);
  });
}
