// Formats tables, name-value lists and their common cells.

import { formatDurationCompact } from "../../lib/units.ts";

export { shortenImageDigest as shortImage } from "../../ui/model/formats.ts";

type Rows = readonly (readonly string[])[];
type TableFitter = (rows: Rows, spare: readonly string[]) => string;

type TerminalLayout = {
  /** Headings of the columns that a narrow terminal may drop, least important first. */
  readonly spare?: readonly string[];
  /** Truncates the table after this many rows, and names the command that shows all. */
  readonly cut?: { readonly after: number; readonly see: string };
};

let fitter: TableFitter | undefined;

/** Makes all later tables fit the terminal. `sanitize` is applied to cells before measuring. */
export async function fitTablesTo(
  terminal: { readonly columns: number },
  sanitize: (text: string) => string,
): Promise<void> {
  const { fitTable } = await import("./fit-table.ts");
  fitter = (rows, spare) =>
    fitTable(
      rows.map((row) => row.map((cell) => sanitize(cell).replaceAll("\t", " "))),
      // A terminal without a size reports 0.
      { width: terminal.columns || 80, spare },
    );
}

/**
 * Lays out rows under headings, with two spaces between columns. In a pipe, cells are neither
 * truncated nor wrapped.
 */
export function formatTable(
  headings: readonly string[],
  rows: Rows,
  { spare = [], cut }: TerminalLayout = {},
): string {
  const all = [headings, ...rows].map((row) => row.map(oneLine));
  if (fitter !== undefined) {
    if (cut === undefined || rows.length <= cut.after) return fitter(all, spare);
    return `${fitter(all.slice(0, cut.after + 1), spare)}and ${rows.length - cut.after} more: ${cut.see}\n`;
  }
  const widths = headings.map((_, column) =>
    Math.max(...all.map((row) => (row[column] ?? "").length)),
  );
  return all
    .map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  "))
    .map((line) => `${line.trimEnd()}\n`)
    .join("");
}

export type DetailRows = readonly (readonly [name: string, value: string])[];

/**
 * Formats name-value pairs, omitting empty values. In a pipe, values start at `indent` or later.
 */
export function formatDetails(rows: DetailRows, indent: number): string {
  const nonEmpty = rows.filter(([, value]) => value !== "");
  const width = Math.max(indent, ...nonEmpty.map(([name]) => name.length + 1));
  return fitter === undefined
    ? nonEmpty.map(([name, value]) => `${name.padEnd(width)}${oneLine(value)}\n`).join("")
    : fitter(
        nonEmpty.map(([name, value]) => [name, oneLine(value)]),
        [],
      );
}

function oneLine(text: string): string {
  return text.replace(/\s*[\r\n]\s*/g, " ");
}

/** Formats the time until then, in the units of {@link formatAge}. */
export function formatTimeLeft(until: string, nowMs: number): string {
  return formatDurationCompact(Date.parse(until) - nowMs);
}

/** Formats an age for a table: `3m`, `2h`, `5d`. */
export function formatAge(since: string, nowMs: number): string {
  return formatDurationCompact(nowMs - Date.parse(since));
}
