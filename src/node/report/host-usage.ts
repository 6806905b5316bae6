// Measures the host's CPU, memory and disk usage for the node report.

import type { StatsFs } from "node:fs";
import { statfs } from "node:fs/promises";
import { cpus, freemem, totalmem } from "node:os";
import { Cell, type Clock, type Logger, messageOf, type ReadableCell } from "../../lib/index.ts";
import type { HostUsage } from "../../model/state/index.ts";
import { hasDiskChanged } from "./urgency.ts";

/** Measure early, so that a newly started node already shows its usage. */
const initialDelayMs = 1_000;
const intervalMs = 5_000;
/** The smallest changes worth sending, as fractions of capacity. */
const changeThresholds = { cpu: 0.05, memory: 0.02 };
/**
 * Every node spends some CPU on each change in the cluster, and need not send that. So a change of
 * CPU usage counts only if it lasts for this many samples, or exceeds this fraction of capacity.
 */
const cpuSpike = { samples: 3, maxShare: 0.5 };

export type HostMeter = { read(): Promise<HostUsage> };

/** Measures CPU usage since the previous read, memory, and the disk that holds `directory`. */
export function createHostMeter(directory: string): HostMeter {
  let before = cpuTimes();
  return {
    read: async () => {
      const now = cpuTimes();
      const totalMs = now.totalMs - before.totalMs;
      const busyShare = totalMs > 0 ? 1 - (now.idleMs - before.idleMs) / totalMs : 0;
      before = now;
      const { usedBytes, capacityBytes } = computeDiskSpace(await statfs(directory));
      return {
        cpuMillis: Math.round(Math.min(1, Math.max(0, busyShare)) * now.count * 1_000),
        memoryBytes: totalmem() - freemem(),
        diskBytes: usedBytes,
        diskCapacityBytes: capacityBytes,
      };
    },
  };
}

/** Excludes the blocks reserved for root from the capacity, as `df` does for its percentage. */
export function computeDiskSpace({
  blocks,
  bfree,
  bavail,
  bsize,
}: Pick<StatsFs, "blocks" | "bfree" | "bavail" | "bsize">) {
  const usedBytes = (blocks - bfree) * bsize;
  const freeBytes = bavail * bsize;
  return { usedBytes, freeBytes, capacityBytes: usedBytes + freeBytes };
}

function cpuTimes(): { readonly totalMs: number; readonly idleMs: number; readonly count: number } {
  const all = cpus();
  let totalMs = 0;
  let idleMs = 0;
  for (const { times } of all) {
    idleMs += times.idle;
    totalMs += times.user + times.nice + times.sys + times.idle + times.irq;
  }
  return { totalMs, idleMs, count: all.length };
}

/** Measures periodically. The cell is updated only on a significant change. */
export function watchUsage(options: {
  readonly meter: HostMeter;
  /** The base of the change thresholds. */
  readonly capacity: { readonly cpuMillis: number; readonly memoryBytes: number };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}): ReadableCell<HostUsage | undefined> {
  const { meter, capacity, clock, logger, signal } = options;
  const usage = new Cell<HostUsage | undefined>(undefined);
  /** The number of consecutive samples whose CPU usage differs from the published one. */
  let deviations = 0;

  async function measure(): Promise<void> {
    try {
      const next = await meter.read();
      const share = Math.abs(next.cpuMillis - (usage.get()?.cpuMillis ?? 0)) / capacity.cpuMillis;
      deviations = share > changeThresholds.cpu ? deviations + 1 : 0;
      const hasCpuChanged = deviations >= cpuSpike.samples || share > cpuSpike.maxShare;
      if (!hasCpuChanged && !hasMemoryOrDiskChanged(usage.get(), next, capacity)) return;
      deviations = 0;
      usage.set(next);
    } catch (error) {
      logger.debug({ error: messageOf(error) }, "cannot measure host usage");
    }
  }

  async function run(): Promise<void> {
    for (let waitMs = initialDelayMs; !signal.aborted; waitMs = intervalMs) {
      await clock.sleep(waitMs, { slackMs: waitMs / 10, signal });
      await measure();
    }
  }

  // Rejects only when aborted.
  run().catch(() => undefined);
  return usage;
}

function hasMemoryOrDiskChanged(
  before: HostUsage | undefined,
  next: HostUsage,
  { memoryBytes }: { readonly memoryBytes: number },
): boolean {
  if (before === undefined) return true;
  const share = Math.abs(before.memoryBytes - next.memoryBytes) / memoryBytes;
  return share > changeThresholds.memory || hasDiskChanged(before, next);
}
