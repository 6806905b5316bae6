// Lays out tables for the terminal UI, shrinking and dropping columns to fit.

import { blank, cut, fitted, type Line, lengthOf, quiet, textOf } from "./line.ts";
import type { Row } from "./sheet.ts";

export type Column<T> = {
  readonly heading: string;
  readonly cell: (item: T) => Line;
  readonly side?: "right";
  /** A narrow terminal drops columns in ascending order of this number, and equal ones together. */
  readonly spare?: number;
  /** The column shrinks to this width before any column is dropped. */
  readonly least?: number;
  /** Custom truncation, for cells whose end matters. */
  readonly cut?: typeof cut;
};

type TableOptions<T> = {
  readonly columns: readonly Column<T>[];
  readonly width: number;
  /** The widest cell so far, by heading. Columns never shrink, which keeps the layout stable. */
  readonly widths: Map<string, number>;
  readonly about?: (item: T) => Omit<Row, "draw">;
};

const gap = 2;
/** This many rows are measured regardless of the scroll position. */
const measuredAhead = 100;

/** Returns a heading row, and one row per item. */
export function table<T>(items: readonly T[], options: TableOptions<T>): readonly Row[] {
  const { columns, width, widths, about } = options;
  const measure = (item: T) => {
    for (const { heading, cell } of columns) {
      widths.set(heading, Math.max(widths.get(heading) ?? 0, lengthOf(cell(item))));
    }
  };
  for (const item of items.slice(0, measuredAhead)) measure(item);
  let laidOut: ReadonlyMap<Column<T>, number> | undefined;
  const layout = () => {
    laidOut ??= layOut(options);
    return laidOut;
  };
  const lineOf = (cell: (column: Column<T>) => Line): Line =>
    [...layout()].flatMap(([column, room], index) => [
      blank(index === 0 ? 0 : gap),
      ...fitted((column.cut ?? cut)(cell(column), room), room, column.side),
    ]);
  const restOf = (item: T) => {
    const last = columns.at(-1);
    const cell = last?.cell(item) ?? [];
    return last && lengthOf(cell) > (layout().get(last) ?? width) ? textOf(cell) : undefined;
  };
  const heading: Row = { draw: () => lineOf((column) => [quiet(column.heading)]) };
  return [
    heading,
    ...items.map((item) => ({
      draw: () => lineOf(({ cell }) => cell(item)),
      measure: () => measure(item),
      rest: () => restOf(item),
      heading,
      ...about?.(item),
    })),
  ];
}

/** Returns the visible columns with their widths. Columns that were always empty are omitted. */
function layOut<T>({ columns, width, widths }: TableOptions<T>): ReadonlyMap<Column<T>, number> {
  const wanted = ({ heading }: Column<T>) => Math.max(heading.length, widths.get(heading) ?? 0);
  const least = (column: Column<T>) => Math.min(wanted(column), column.least ?? width);
  const spanOf = (rooms: Iterable<number>) =>
    [...rooms].reduce((sum, room) => sum + room + gap, -gap);
  let shown = columns.filter(({ heading }) => widths.get(heading) !== 0);
  const spare = shown.filter((column) => column.spare !== undefined);
  for (const column of spare.sort((a, b) => (a.spare ?? 0) - (b.spare ?? 0))) {
    if (spanOf(shown.map(least)) > width)
      shown = shown.filter((each) => each.spare !== column.spare);
  }
  const rooms = new Map(shown.map((column) => [column, least(column)]));
  for (const [column, room] of rooms) {
    rooms.set(column, Math.min(wanted(column), room + Math.max(0, width - spanOf(rooms.values()))));
  }
  // Still too wide: shrink the widest column.
  for (let over = spanOf(rooms.values()) - width; over > 0; over -= 1) {
    const [widest, room] = [...rooms].reduce((most, each) => (each[1] > most[1] ? each : most));
    rooms.set(widest, Math.max(0, room - 1));
  }
  return rooms;
}
