// Converts cumulative resource counters to usage rates, and aggregates them.

/** The cumulative counters of a task or a node. Undefined means unavailable. */
export type UsageTotals = {
  readonly cpuMs: number | undefined;
  readonly throttledMs: number | undefined;
  readonly receivedBytes: number | undefined;
  readonly sentBytes: number | undefined;
  /** The current value, not a total. */
  readonly memoryBytes: number | undefined;
};

/** The columns of a usage row. */
const usageNames = [
  "cpuMillis",
  "memoryBytes",
  "receivedBytesPerSecond",
  "sentBytesPerSecond",
  "throttledPercent",
] as const;
const throttledAt = usageNames.indexOf("throttledPercent");

export const usageWidth: number = usageNames.length;

/** A usage row. NaN means unknown. */
export type UsageRow = ArrayLike<number>;

export function toUsageRow(
  values: { readonly [Name in (typeof usageNames)[number]]?: number | undefined },
): UsageRow {
  return usageNames.map((name) => values[name] ?? Number.NaN);
}

/** Returns a counter's increase. A decrease means that it was reset. */
export function counterIncrease(before: number | undefined, now: number | undefined): number {
  if (before === undefined || now === undefined) return Number.NaN;
  return now >= before ? now - before : now;
}

/** Computes the rates between two readings. Without an earlier one, only memory is known. */
export function usageBetween(
  before: UsageTotals | undefined,
  now: UsageTotals,
  spanMs: number,
): UsageRow {
  const perSecond = (name: keyof UsageTotals) =>
    (counterIncrease(before?.[name], now[name]) * 1_000) / spanMs;
  return toUsageRow({
    cpuMillis: perSecond("cpuMs"),
    memoryBytes: now.memoryBytes,
    receivedBytesPerSecond: perSecond("receivedBytes"),
    sentBytesPerSecond: perSecond("sentBytes"),
    throttledPercent: Math.min(100, perSecond("throttledMs") / 10),
  });
}

/** Sums the known values of several rows, except throttling, of which it takes the maximum. */
export function sumUsage(rows: readonly UsageRow[]): UsageRow {
  return usageNames.map((_, at) => {
    const known = rows.map((row) => row[at] ?? Number.NaN).filter((each) => !Number.isNaN(each));
    if (known.length === 0) return Number.NaN;
    return known.reduce((a, b) => (at === throttledAt ? Math.max(a, b) : a + b));
  });
}

export function summarizeUsage(usage: UsageRow | undefined) {
  const column = (name: (typeof usageNames)[number]) => {
    const value = usage?.[usageNames.indexOf(name)] ?? Number.NaN;
    return Number.isFinite(value) ? value : null;
  };
  return {
    cpuMillis: column("cpuMillis"),
    memoryBytes: column("memoryBytes"),
    receivedBytesPerSecond: column("receivedBytesPerSecond"),
    sentBytesPerSecond: column("sentBytesPerSecond"),
    throttledPercent: column("throttledPercent"),
  };
}
