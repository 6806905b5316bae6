// Compact formats for metrics, ages and image names in the UIs.

// biome-ignore-all lint/style/noRestrictedGlobals: reads the given times, no clock

import {
  formatBytesCompact,
  formatCpusCompact,
  formatCpuUsage,
  formatDurationCompact,
  formatLatency,
  formatNumber,
} from "../../lib/units.ts";

/** The placeholder for a missing value, which must not be shown as 0. */
export const missingValue = "-";

type MaybeNumber = number | null | undefined;

function orPlaceholder(format: (value: number) => string): (value: MaybeNumber) => string {
  return (value) => (value === null || value === undefined ? missingValue : format(value));
}

/** Binary units: `96M`, `1.5G`. */
export const formatSizeCell: (bytes: MaybeNumber) => string = orPlaceholder(formatBytesCompact);

/** Formats millicores as cores: `0.02`, `1.50`, `12.0`. */
export const formatCpuCell: (millis: MaybeNumber) => string = orPlaceholder(formatCpuUsage);

/** Shows `<0.01` instead of `0.00`, which would suggest that nothing is running. */
export const formatCpuUseCell: (millis: MaybeNumber) => string = orPlaceholder((millis) =>
  millis < 5 ? "<0.01" : formatCpuCell(millis),
);

/** For reservations and capacities: `0.5`, `4`. */
export const formatCoresCell: (millis: MaybeNumber) => string = orPlaceholder(formatCpusCompact);

/** A per-second rate without its unit: `0.4`, `182`, `1.2k`. A nonzero rate never rounds to 0. */
export const formatRateCell: (perSecond: MaybeNumber) => string = orPlaceholder((rate) => {
  if (rate > 0 && rate < 0.05) return "<0.1";
  return rate < 999.5 ? formatNumber(rate) : `${formatNumber(rate / 1_000)}k`;
});

export const formatThroughputCell: (bytesPerSecond: MaybeNumber) => string = orPlaceholder(
  (bytes) => `${formatSizeCell(bytes)}/s`,
);

/** `38ms`, `1.2s`. */
export const formatLatencyCell: (ms: MaybeNumber) => string = orPlaceholder(formatLatency);

export const formatPercentCell: (percent: MaybeNumber) => string = orPlaceholder((percent) =>
  percent > 0 && percent < 0.05 ? "<0.1%" : `${formatNumber(percent)}%`,
);

export function formatAgeCell(since: string | null, nowMs: number): string {
  return since === null ? missingValue : formatDurationCompact(nowMs - parseTimestamp(since));
}

/** Parses an RFC 3339 time. */
export function parseTimestamp(time: string): number {
  return Date.parse(time);
}

/** Shortens the digest to 12 characters. */
export function shortenImageDigest(image: string): string {
  return image.replace(/(@(?:sha256|content):[a-f0-9]{12})[a-f0-9]+$/, "$1");
}

/** Drops the digest if there is a tag. */
export function formatImageCell(image: string): string {
  return shortenImageDigest(image.replace(/(:[^/:@]+)@.*$/, "$1"));
}

/** Names the first `limit` items, and counts the others: `a, b and 3 more`. */
export function formatList(items: readonly string[], limit: number): string {
  const more = items.length - limit;
  return items.slice(0, limit).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
