// Fits a table to the width of the terminal.

import { displayWidth, widestWord, wordWrap } from "../../ui/tui/text-width.ts";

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
    return { cells, width: largest(cells.map(displayWidth)) };
  });
  const messages = all.slice(-1).find(({ cells }) => cells[0] === "MESSAGE");
  let columns = all.filter((column) => column !== messages);
  for (const heading of spare) {
    if (totalWidth(columns) > width) columns = columns.filter(({ cells }) => cells[0] !== heading);
  }
  const availableWidth = width - totalWidth(columns) - gap;
  if (messages !== undefined && availableWidth >= Math.min(messages.width, minSentenceWidth)) {
    return renderTable([...columns, { ...messages, width: availableWidth }], []);
  }
  columns = shrinkColumns(columns, width, ({ cells }) => largest(cells.map(widestWord)));
  columns = shrinkColumns(columns, width, () => 0);
  const below = (messages?.cells ?? []).map((text, row) =>
    row === 0 || text === ""
      ? []
      : wordWrap(text, width - gap).map((line) => " ".repeat(gap) + line),
  );
  return splitColumns(columns, width)
    .map((part, index) => renderTable(part, index === 0 ? below : []))
    .join("\n");
}

function largest(numbers: readonly number[]): number {
  return numbers.reduce((max, each) => Math.max(max, each), 0);
}

function totalWidth(columns: readonly Column[]): number {
  return columns.reduce((sum, { width }) => sum + width + gap, -gap);
}

/** Shrinks the widest columns first, each at most to its minimum. */
function shrinkColumns(
  columns: readonly Column[],
  width: number,
  minWidthOf: (column: Column) => number,
): Column[] {
  let result = [...columns];
  if (totalWidth(result) <= width) return result;
  const minWidths = columns.map(minWidthOf);
  for (let max = width; max >= minCellWidth && totalWidth(result) > width; max -= 1) {
    result = columns.map((column, index) => ({
      ...column,
      width: Math.min(column.width, Math.max(max, minWidths[index] ?? 0)),
    }));
  }
  return result;
}

/** Splits the columns into tables that each repeat the first column. */
function splitColumns(columns: readonly Column[], width: number): readonly (readonly Column[])[] {
  const names = columns.slice(0, 1);
  let part = [...names];
  const parts = [part];
  for (const column of columns.slice(1)) {
    if (part.length > 1 && totalWidth([...part, column]) > width) {
      part = [...names];
      parts.push(part);
    }
    part.push(column);
  }
  return parts;
}

function renderTable(columns: readonly Column[], below: readonly (readonly string[])[]): string {
  return (columns[0]?.cells ?? [])
    .flatMap((_, row) => [...renderRow(columns, row), ...(below[row] ?? [])])
    .map((line) => `${line}\n`)
    .join("");
}

function renderRow(columns: readonly Column[], row: number): readonly string[] {
  const parts = columns.map(({ cells, width }) => ({
    width,
    lines: wordWrap(cells[row] ?? "", width),
  }));
  return Array.from({ length: largest(parts.map(({ lines }) => lines.length)) }, (_, line) =>
    parts
      .map(
        ({ width, lines: { [line]: text = "" } }) =>
          text + " ".repeat(width + gap - displayWidth(text)),
      )
      .join("")
      .trimEnd(),
  );
}
