// biome-ignore-all lint/style/noRestrictedGlobals: reads and writes the given times, no clock

/** What is not known is this, never 0. */
export const unknown = "-";

type Figure = number | null | undefined;

function known(format: (figure: number) => string): (figure: Figure) => string {
  return (figure) => (figure === null || figure === undefined ? unknown : format(figure));
}

/** At most three digits: `0.4`, `12`, `182`. */
function rounded(value: number): string {
  return String(value < 9.95 ? Math.round(value * 10) / 10 : Math.round(value));
}

/** Binary units: `96M`, `1.5G`. */
export const sizeText: (bytes: Figure) => string = known((bytes) => {
  const unit = Math.min(4, Math.max(0, Math.floor(Math.log2(bytes * 1.024) / 10)));
  return `${rounded(bytes / 1_024 ** unit)}${"BKMGT"[unit]}`;
});

/** Thousandths of a core as cores: `0.02`, `1.50`, `12.0`. */
export const cpuText: (millis: Figure) => string = known((millis) =>
  (millis / 1_000).toFixed(millis < 9_995 ? 2 : 1),
);

/** The same in a view, where `0.00` would say that nothing runs. */
export const cpuUseText: (millis: Figure) => string = known((millis) =>
  millis < 5 ? "<0.01" : cpuText(millis),
);

/** Of what is reserved, or there: `0.5`, `4`. */
export const coresText: (millis: Figure) => string = known((millis) =>
  String(Math.round(millis / 10) / 100),
);

/** So many a second, without the unit: `0.4`, `182`, `1.2k`. What is not nothing is never 0. */
export const rateText: (perSecond: Figure) => string = known((rate) => {
  if (rate > 0 && rate < 0.05) return "<0.1";
  return rate < 999.5 ? rounded(rate) : `${rounded(rate / 1_000)}k`;
});

export const throughputText: (bytesPerSecond: Figure) => string = known(
  (bytes) => `${sizeText(bytes)}/s`,
);

/** `38ms`, `1.2s`. */
export const latencyText: (ms: Figure) => string = known((ms) =>
  ms < 999.5 ? `${rounded(ms)}ms` : `${rounded(ms / 1_000)}s`,
);

export const percentText: (percent: Figure) => string = known((percent) =>
  percent > 0 && percent < 0.05 ? "<0.1%" : `${rounded(percent)}%`,
);

/** In the one unit that matters, as lists of the command line have it: `42s`, `3m`, `2h`, `5d`. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

export function ageText(since: string | null, nowMs: number): string {
  return since === null ? unknown : durationText(nowMs - msOf(since));
}

/** `14:05:07` in the reader's time zone, with the date where it is not of the last hours. */
export function clockText(time: string | number, nowMs: number): string {
  const at = new Date(time);
  const two = (value: number) => String(value).padStart(2, "0");
  const clock = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(":");
  if (Math.abs(nowMs - at.getTime()) < 43_200_000) return clock;
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${clock}`;
}

/** Of a time in RFC 3339. */
export function msOf(time: string): number {
  return Date.parse(time);
}

/** With a digest shortened to what tells it apart. */
export function shortImage(image: string): string {
  return image.replace(/(@(?:sha256|content):[a-f0-9]{12})[a-f0-9]+$/, "$1");
}

/** Without the digest where a tag says more to a person. */
export function imageText(image: string): string {
  return shortImage(image.replace(/(:[^/:@]+)@.*$/, "$1"));
}
