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
export const unknown = "-";

type Figure = number | null | undefined;

function known(format: (figure: number) => string): (figure: Figure) => string {
  return (figure) => (figure === null || figure === undefined ? unknown : format(figure));
}

/** Binary units: `96M`, `1.5G`. */
export const sizeText: (bytes: Figure) => string = known(formatBytesCompact);

/** Formats millicores as cores: `0.02`, `1.50`, `12.0`. */
export const cpuText: (millis: Figure) => string = known(formatCpuUsage);

/** Shows `<0.01` instead of `0.00`, which would suggest that nothing is running. */
export const cpuUseText: (millis: Figure) => string = known((millis) =>
  millis < 5 ? "<0.01" : cpuText(millis),
);

/** For reservations and capacities: `0.5`, `4`. */
export const coresText: (millis: Figure) => string = known(formatCpusCompact);

/** A per-second rate without its unit: `0.4`, `182`, `1.2k`. A nonzero rate never rounds to 0. */
export const rateText: (perSecond: Figure) => string = known((rate) => {
  if (rate > 0 && rate < 0.05) return "<0.1";
  return rate < 999.5 ? formatNumber(rate) : `${formatNumber(rate / 1_000)}k`;
});

export const throughputText: (bytesPerSecond: Figure) => string = known(
  (bytes) => `${sizeText(bytes)}/s`,
);

/** `38ms`, `1.2s`. */
export const latencyText: (ms: Figure) => string = known(formatLatency);

export const percentText: (percent: Figure) => string = known((percent) =>
  percent > 0 && percent < 0.05 ? "<0.1%" : `${formatNumber(percent)}%`,
);

export function ageText(since: string | null, nowMs: number): string {
  return since === null ? unknown : formatDurationCompact(nowMs - msOf(since));
}

/** Parses an RFC 3339 time. */
export function msOf(time: string): number {
  return Date.parse(time);
}

/** Shortens the digest to 12 characters. */
export function shortImage(image: string): string {
  return image.replace(/(@(?:sha256|content):[a-f0-9]{12})[a-f0-9]+$/, "$1");
}

/** Drops the digest if there is a tag. */
export function imageText(image: string): string {
  return shortImage(image.replace(/(:[^/:@]+)@.*$/, "$1"));
}
