// Lays out tables for the terminal UI, shrinking and dropping columns to fit.

import { blank, fitLine, type Line, lineText, lineWidth, quiet, truncateLine } from "./line.ts";
import type { Row } from "./screen-content.ts";

export type TextColumn<T> = {
  readonly heading: string;
  readonly cell: (item: T) => Line;
  readonly side?: "right";
  /** A narrow terminal drops columns in ascending order of this number, and equal ones together. */
  readonly dropOrder?: number;
  /** The column shrinks to this width before any column is dropped. */
  readonly minWidth?: number;
  /** Custom truncation, for cells whose end matters. */
  readonly truncate?: typeof truncateLine;
};

type TableOptions<T> = {
  readonly columns: readonly TextColumn<T>[];
  readonly width: number;
  /** The widest cell so far, by heading. Columns never shrink, which keeps the layout stable. */
  readonly widths: Map<string, number>;
  readonly rowOptions?: (item: T) => Omit<Row, "draw">;
};

const gap = 2;
/** This many rows are measured regardless of the scroll position. */
const measuredAhead = 100;

/** Returns a heading row, and one row per item. */
export function table<T>(items: readonly T[], options: TableOptions<T>): readonly Row[] {
  const { columns, width, widths, rowOptions } = options;
  const measure = (item: T) => {
    for (const { heading, cell } of columns) {
      widths.set(heading, Math.max(widths.get(heading) ?? 0, lineWidth(cell(item))));
    }
  };
  for (const item of items.slice(0, measuredAhead)) measure(item);
  let laidOut: ReadonlyMap<TextColumn<T>, number> | undefined;
  const layout = () => {
    laidOut ??= layOut(options);
    return laidOut;
  };
  const renderLine = (cell: (column: TextColumn<T>) => Line): Line =>
    [...layout()].flatMap(([column, size], index) => [
      blank(index === 0 ? 0 : gap),
      ...fitLine((column.truncate ?? truncateLine)(cell(column), size), size, column.side),
    ]);
  const overflowOf = (item: T) => {
    const last = columns.at(-1);
    const cell = last?.cell(item) ?? [];
    return last && lineWidth(cell) > (layout().get(last) ?? width) ? lineText(cell) : undefined;
  };
  const heading: Row = { draw: () => renderLine((column) => [quiet(column.heading)]) };
  return [
    heading,
    ...items.map((item) => ({
      draw: () => renderLine(({ cell }) => cell(item)),
      measure: () => measure(item),
      overflow: () => overflowOf(item),
      heading,
      ...rowOptions?.(item),
    })),
  ];
}

/** Returns the visible columns with their widths. Columns that were always empty are omitted. */
function layOut<T>({
  columns,
  width,
  widths,
}: TableOptions<T>): ReadonlyMap<TextColumn<T>, number> {
  const preferred = ({ heading }: TextColumn<T>) =>
    Math.max(heading.length, widths.get(heading) ?? 0);
  const minimum = (column: TextColumn<T>) => Math.min(preferred(column), column.minWidth ?? width);
  const totalWidth = (sizes: Iterable<number>) =>
    [...sizes].reduce((sum, size) => sum + size + gap, -gap);
  let shown = columns.filter(({ heading }) => widths.get(heading) !== 0);
  const droppable = shown.filter((column) => column.dropOrder !== undefined);
  for (const column of droppable.sort((a, b) => (a.dropOrder ?? 0) - (b.dropOrder ?? 0))) {
    if (totalWidth(shown.map(minimum)) > width)
      shown = shown.filter((each) => each.dropOrder !== column.dropOrder);
  }
  const sizes = new Map(shown.map((column) => [column, minimum(column)]));
  for (const [column, size] of sizes) {
    sizes.set(
      column,
      Math.min(preferred(column), size + Math.max(0, width - totalWidth(sizes.values()))),
    );
  }
  // Still too wide: shrink the widest column.
  for (let excess = totalWidth(sizes.values()) - width; excess > 0; excess -= 1) {
    const [widest, size] = [...sizes].reduce((most, each) => (each[1] > most[1] ? each : most));
    sizes.set(widest, Math.max(0, size - 1));
  }
  return sizes;
}
