import { formatDurationCompact } from "../../lib/units.ts";

/** With a digest shortened to what tells it apart. */
export function shortImage(image: string): string {
  return image.replace(/(@(?:sha256|content):[a-f0-9]{12})[a-f0-9]+$/, "$1");
}

type Rows = readonly (readonly string[])[];
type Fitting = (rows: Rows, spare: readonly string[]) => string;

type OnTerminal = {
  /** Headings of the columns that a narrow one goes without, the least needed first. */
  readonly spare?: readonly string[];
  /** For a part of one screen: how many rows it has, and the command that shows all. */
  readonly cut?: { readonly after: number; readonly see: string };
};

let fitting: Fitting | undefined;

/**
 * From now on tables fit the terminal, of which a process has one. `shown` is what becomes of a
 * text on its way there.
 */
export async function fitTablesTo(
  terminal: { readonly columns: number },
  shown: (text: string) => string,
): Promise<void> {
  const { fitTable } = await import("./fit-table.ts");
  fitting = (rows, spare) =>
    fitTable(
      rows.map((row) => row.map((cell) => shown(cell).replaceAll("\t", " "))),
      // A terminal that was never given a size says 0.
      { width: terminal.columns || 80, spare },
    );
}

/**
 * Lays out rows under headings, two spaces between columns and none at the end. For a pipe, cells
 * keep their text whole, on one line.
 */
export function table(
  headings: readonly string[],
  rows: Rows,
  { spare = [], cut }: OnTerminal = {},
): string {
  const all = [headings, ...rows].map((row) => row.map(oneLine));
  if (fitting !== undefined) {
    if (cut === undefined || rows.length <= cut.after) return fitting(all, spare);
    return `${fitting(all.slice(0, cut.after + 1), spare)}and ${rows.length - cut.after} more: ${cut.see}\n`;
  }
  const widths = headings.map((_, column) =>
    Math.max(...all.map((row) => (row[column] ?? "").length)),
  );
  return all
    .map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  "))
    .map((line) => `${line.trimEnd()}\n`)
    .join("");
}

export type Facts = readonly (readonly [name: string, value: string])[];

/** Names with their values, which for a pipe begin at `indent` or later. Empty ones are left out. */
export function factsText(facts: Facts, indent: number): string {
  const told = facts.filter(([, value]) => value !== "");
  const width = Math.max(indent, ...told.map(([name]) => name.length + 1));
  return fitting === undefined
    ? told.map(([name, value]) => `${name.padEnd(width)}${oneLine(value)}\n`).join("")
    : fitting(
        told.map(([name, value]) => [name, oneLine(value)]),
        [],
      );
}

function oneLine(text: string): string {
  return text.replace(/\s*[\r\n]\s*/g, " ");
}

/** How long until then, in the units of {@link age}. */
export function remaining(until: string, nowMs: number): string {
  return formatDurationCompact(Date.parse(until) - nowMs);
}

/** How long ago, for a table: `3m`, `2h`, `5d`. */
export function age(since: string, nowMs: number): string {
  return formatDurationCompact(nowMs - Date.parse(since));
}
