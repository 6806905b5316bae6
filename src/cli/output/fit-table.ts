// Fits a table to the width of the terminal.

import { widestWord, widthOf, wrapped } from "../../ui/tui/text-width.ts";

/** The first cell is the heading. */
type Column = { readonly cells: readonly string[]; readonly width: number };

const gap = 2;
/** Below this width, messages are printed under their row. */
const minSentenceWidth = 32;
const minCellWidth = 12;

/**
 * The first row holds the headings. Applies these steps until the table fits: move a final
 * `MESSAGE` column below its rows, drop the `spare` columns in order, wrap cells, and split into
 * several tables.
 */
export function fitTable(
  rows: readonly (readonly string[])[],
  { width, spare }: { readonly width: number; readonly spare: readonly string[] },
): string {
  const all = (rows[0] ?? []).map((_, index): Column => {
    const cells = rows.map((row) => row[index] ?? "");
    return { cells, width: largest(cells.map(widthOf)) };
  });
  const reasons = all.slice(-1).find(({ cells }) => cells[0] === "MESSAGE");
  let columns = all.filter((column) => column !== reasons);
  for (const heading of spare) {
    if (spanOf(columns) > width) columns = columns.filter(({ cells }) => cells[0] !== heading);
  }
  const room = width - spanOf(columns) - gap;
  if (reasons !== undefined && room >= Math.min(reasons.width, minSentenceWidth)) {
    return textOf([...columns, { ...reasons, width: room }], []);
  }
  columns = narrowed(columns, width, ({ cells }) => largest(cells.map(widestWord)));
  columns = narrowed(columns, width, () => 0);
  const below = (reasons?.cells ?? []).map((text, row) =>
    row === 0 || text === ""
      ? []
      : wrapped(text, width - gap).map((line) => " ".repeat(gap) + line),
  );
  return spread(columns, width)
    .map((part, index) => textOf(part, index === 0 ? below : []))
    .join("\n");
}

function largest(numbers: readonly number[]): number {
  return numbers.reduce((most, each) => Math.max(most, each), 0);
}

function spanOf(columns: readonly Column[]): number {
  return columns.reduce((sum, { width }) => sum + width + gap, -gap);
}

/** Shrinks the widest columns first, each at most to its minimum. */
function narrowed(
  columns: readonly Column[],
  width: number,
  leastOf: (column: Column) => number,
): Column[] {
  let result = [...columns];
  if (spanOf(result) <= width) return result;
  const least = columns.map(leastOf);
  for (let most = width; most >= minCellWidth && spanOf(result) > width; most -= 1) {
    result = columns.map((column, index) => ({
      ...column,
      width: Math.min(column.width, Math.max(most, least[index] ?? 0)),
    }));
  }
  return result;
}

/** Splits the columns into tables that each repeat the first column. */
function spread(columns: readonly Column[], width: number): readonly (readonly Column[])[] {
  const names = columns.slice(0, 1);
  let part = [...names];
  const parts = [part];
  for (const column of columns.slice(1)) {
    if (part.length > 1 && spanOf([...part, column]) > width) {
      part = [...names];
      parts.push(part);
    }
    part.push(column);
  }
  return parts;
}

function textOf(columns: readonly Column[], below: readonly (readonly string[])[]): string {
  return (columns[0]?.cells ?? [])
    .flatMap((_, row) => [...linesOf(columns, row), ...(below[row] ?? [])])
    .map((line) => `${line}\n`)
    .join("");
}

function linesOf(columns: readonly Column[], row: number): readonly string[] {
  const parts = columns.map(({ cells, width }) => ({
    width,
    lines: wrapped(cells[row] ?? "", width),
  }));
  return Array.from({ length: largest(parts.map(({ lines }) => lines.length)) }, (_, line) =>
    parts
      .map(
        ({ width, lines: { [line]: text = "" } }) => text + " ".repeat(width + gap - widthOf(text)),
      )
      .join("")
      .trimEnd(),
  );
}
