// Creates and grows pools.

import type { Abortable } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import { initialPoolBytes } from "../../../model/state/replication/replication-report.ts";
import type { Pool, PoolUsage } from "../pool.ts";
import type { LocalCopy } from "./local-copy.ts";

const growAt = 0.7;
const minGrowthBytes = 128 * 1024 ** 2;

export function needsGrowth({ usedBytes, sizeBytes }: PoolUsage): boolean {
  return usedBytes >= growAt * sizeBytes;
}

/** Grows a pool that is filling up to twice its use, or as far as the disk allows. */
export async function growPool(copy: LocalCopy, pool: Pool, usage: PoolUsage, options: Abortable) {
  const { store, logger } = copy.deps;
  const { freeBytes } = await store.probe(options);
  const sizeBytes = Math.min(2 * usage.usedBytes, usage.sizeBytes + freeBytes);
  if (freeBytes < minGrowthBytes || sizeBytes <= usage.usedBytes) {
    throw new Error(
      `${copy.describe()} cannot grow beyond ${formatBytes(usage.sizeBytes)}, because its disk is too full. Free some space, or move the volume.`,
    );
  }
  await pool.grow(sizeBytes, options);
  logger.info({ sizeBytes }, "grew a pool");
}

/** Returns the pool with room for this much more data. The caller holds the lock. */
export async function ensurePool(
  copy: LocalCopy,
  dataBytes: number,
  options: Abortable,
): Promise<Pool> {
  const pool = await copy.open(options);
  if (pool === undefined) return await createPool(copy, initialPoolBytes(dataBytes), options);
  const { sizeBytes, usedBytes } = await pool.usage(options);
  const usage = { sizeBytes, usedBytes: usedBytes + dataBytes };
  if (dataBytes === 0 || !needsGrowth(usage)) return pool;
  await growPool(copy, pool, usage, options).catch((error: unknown) => {
    if (usage.usedBytes >= sizeBytes) throw error;
  });
  return pool;
}

async function createPool(copy: LocalCopy, sizeBytes: number, options: Abortable): Promise<Pool> {
  const { store } = copy.deps;
  const { unsupported, freeBytes } = await store.probe(options);
  if (unsupported !== undefined)
    throw new Error(`Node ${copy.nodeName()} cannot keep snapshots: ${unsupported}`);
  if (freeBytes < sizeBytes) {
    throw new Error(
      `Node ${copy.nodeName()} needs ${formatBytes(sizeBytes)} of disk space for a pool, but has ${formatBytes(freeBytes)}. Free some space.`,
    );
  }
  return await store.create(copy.id, sizeBytes, options);
}
