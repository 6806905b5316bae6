import { widestWord, widthOf, wrapped } from "../../ui/tui/text-width.ts";

/** Its first cell is the heading. */
type Column = { readonly cells: readonly string[]; readonly width: number };

const gap = 2;
/** In less room than this, sentences are read better below their row. */
const minSentenceWidth = 32;
const minCellWidth = 12;

/**
 * Lays out rows, of which the first holds the headings, within a width. Until they fit: a last
 * column `MESSAGE` goes below its rows, `spare` columns are left out in their order, cells go on in
 * the next line, and the columns are spread over several tables.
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

/** Takes from the widest first, and from none more than it can give. */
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

/** Each part begins with the first column, which names the rows. */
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
