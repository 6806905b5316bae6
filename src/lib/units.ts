/** Parsing and formatting of durations, sizes and CPU amounts. */
import { pluralize } from "./pluralize.ts";

const unitMs = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/** The syntax of {@link parseDuration}, for JSON Schema. */
export const durationPattern: string = `^(?:0|(?:[0-9]+(?:\\.[0-9]+)?(?:${Object.keys(unitMs).join("|")}))+)$`;
const duration = new RegExp(durationPattern);

/**
 * Parses `1h30m`, `1.5h`, `7d` or `0` into milliseconds. Rounds up, so that a short duration does
 * not become zero.
 */
export function parseDuration(text: string): number | undefined {
  if (!duration.test(text)) return undefined;
  let total = 0;
  for (const [, amount, unit] of text.matchAll(/([\d.]+)(\D+)/g)) {
    total += Number(amount) * unitMs[unit as keyof typeof unitMs];
  }
  return Math.ceil(total);
}

/** The error message for a flag or variable whose value {@link parseDuration} rejects. */
export function invalidDuration(source: string, text: string): string {
  return `${source}: "${text}" is not a duration. Write numbers with ms, s, m, h, d or w, such as 90s or 1h30m`;
}

/**
 * Parses `256M`, `256mb`, `1.5 GiB` or `1024` into bytes. Units are powers of 1024, as in Docker.
 */
export function parseBytes(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?) ?(?:([kmgtp])i?)?b?$/i.exec(text);
  if (match === null) return undefined;
  const exponent = " kmgtp".indexOf(match[2]?.toLowerCase() ?? " ");
  const bytes = Math.round(Number(match[1]) * 1_024 ** exponent);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Exact, as written in a manifest: `90s`, `1500ms`. Exported manifests depend on the spelling. */
export function durationLiteral(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

/** Exact, as written in a manifest: `1536M`, `100b`. Exported manifests depend on the spelling. */
export function bytesLiteral(bytes: number): string {
  const exponent = [3, 2, 1].find((each) => bytes % 1_024 ** each === 0) ?? 0;
  return `${bytes / 1_024 ** exponent}${"bKMG"[exponent]}`;
}

/** A timeout or other set time, exactly: `0.5 s`, `90 s`. */
export function formatSeconds(ms: number): string {
  return `${ms / 1_000} s`;
}

/** A measured time in a sentence, without its sign: `2.5 s`, `12 min`, `8 h`, `3 days`. */
export function formatDuration(ms: number): string {
  const { amount, unit } = scaleDuration(Math.abs(ms));
  const digits = unit === "s" && amount < 10 ? 1 : 0;
  return `${amount.toFixed(digits)} ${{ s: "s", m: "min", h: "h", d: "days" }[unit]}`;
}

/** An age in a table, never negative: `42s`, `12m`, `8h`, `3d`. */
export function formatDurationCompact(ms: number): string {
  const { amount, unit } = scaleDuration(Math.max(0, Math.round(ms / 1_000)) * 1_000);
  return `${Math.floor(amount)}${unit}`;
}

/** Chooses the largest unit that fits twice. */
function scaleDuration(ms: number) {
  const unit = (["d", "h", "m"] as const).find((each) => ms >= 2 * unitMs[each]) ?? "s";
  return { amount: ms / unitMs[unit], unit } as const;
}

/** The time column of progress lines, right-aligned: `   2.5s`. */
export function formatElapsed(ms: number): string {
  return `${(ms / 1_000).toFixed(1).padStart(6)}s`;
}

/** `0.4ms`, `38ms`, `1.2s`. */
export function formatLatency(ms: number): string {
  return ms < 999.5 ? `${formatNumber(ms)}ms` : `${formatNumber(ms / 1_000)}s`;
}

/** With one decimal below ten: `0.4`, `12`, `182`. */
export function formatNumber(value: number): string {
  return String(round(value, value < 10 ? 1 : 0));
}

/** A size in a sentence: `512 B`, `15.5 GiB`. */
export function formatBytes(bytes: number): string {
  const { amount, unit } = scaleBytes(bytes);
  return `${round(amount, 1)} ${unit}`;
}

/** A size in a table, in five characters: `512B`, `15.5G`, `182M`. */
export function formatBytesCompact(bytes: number): string {
  const { amount, unit } = scaleBytes(bytes);
  return `${round(amount, amount < 100 ? 1 : 0)}${unit[0]}`;
}

function scaleBytes(bytes: number) {
  let amount = Math.round(bytes);
  for (const unit of ["B", "KiB", "MiB", "GiB"]) {
    if (round(Math.abs(amount), 1) < 1_024) return { amount, unit };
    amount /= 1_024;
  }
  return { amount, unit: "TiB" };
}

/** Millicores in a sentence: `1 CPU`, `0.25 CPUs`. */
export function formatCpus(millis: number): string {
  return pluralize(Math.round(millis) / 1_000, "CPU");
}

/** A reservation or capacity in a table, exactly: `0.125`, `4`. */
export function formatCpusCompact(millis: number): string {
  return String(Math.round(millis) / 1_000);
}

/** Measured CPU usage, at a steady width: `0.02`, `1.50`, `12.0`. */
export function formatCpuUsage(millis: number): string {
  return (millis / 1_000).toFixed(millis < 9_995 ? 2 : 1);
}

function round(value: number, decimals: number): number {
  return Math.round(value * 10 ** decimals) / 10 ** decimals;
}
