// The terminal UI's status marks, bars and sparklines, with ASCII fallbacks.

import { type Mark, maxMarks, taskMarks } from "../model/index.ts";
import { type Line, quiet, type Span, span } from "./line.ts";

/** Each state has its own shape, so that none depends on colour. */
const shapes: Readonly<Record<Mark, string>> = {
  running: "■",
  older: "□",
  starting: "◧",
  failed: "✗",
  pending: "◌",
  idle: "·",
};

const heights = "▁▂▃▄▅▆▇█";

/** Used if the locale is not UTF-8. */
const asciiFallbacks: ReadonlyMap<string, string> = new Map(
  ["■#", "□o", "◧~", "✗X", "◌?", "·.", "▲!", "…~", "›>", "→>", "↑^", "─-", "│|", "▒=", "▸>"]
    .concat(["▁_", "▂.", "▃-", "▄:", "▅=", "▆+", "▇*", "█#"])
    .map(([glyph = "", fallback = ""]) => [glyph, fallback]),
);

export function toAsciiGlyph(glyph: string, columns: number): string {
  return /^[ -~]$/.test(glyph) ? glyph : (asciiFallbacks.get(glyph) ?? "?".repeat(columns));
}

export function markGlyph(mark: Mark): Span {
  return span(shapes[mark], taskMarks[mark].tone);
}

/** One mark per task, or a count per kind if there are more than `limit`. */
export function marksLine(all: readonly Mark[], limit: number = maxMarks): Line {
  if (all.length <= limit) return all.map(markGlyph);
  return [...Map.groupBy(all, (mark) => mark)].flatMap(([mark, { length }], index) => [
    span(`${index === 0 ? "" : " "}${length}`),
    markGlyph(mark),
  ]);
}

export function severityMark(severity: "broken" | "warning"): Span {
  return span(severity === "broken" ? "✗" : "▲", severity);
}

/** Draws a node's used, additionally reserved, and free capacity. */
export function loadBar(
  load: { readonly used: number; readonly reserved: number; readonly capacity: number },
  width: number,
): Line {
  const share = (amount: number) => Math.min(1, amount / Math.max(1, load.capacity));
  const used = Math.round(share(load.used) * width);
  const reserved = Math.max(used, Math.round(share(load.reserved) * width));
  return [
    span("█".repeat(used), share(load.used) > 0.9 ? "warning" : "plain"),
    quiet("▒".repeat(reserved - used) + "·".repeat(width - reserved)),
  ];
}

/** Scales from 0 to the maximum. Null is a gap, and only 0 gets the lowest bar. */
export function sparkline(values: readonly (number | null)[]): string {
  const highest = Math.max(...values.map((value) => value ?? 0)) || 1;
  return values
    .map((value) => (value === null ? " " : heights[Math.ceil((value / highest) * 7)]))
    .join("");
}
