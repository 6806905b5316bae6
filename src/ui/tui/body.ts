// Renders the visible rows of a screen, with the selection and an optional side panel.

import { fitted, type Line, quiet, restyled } from "./line.ts";
import type { Row, Sheet } from "./sheet.ts";
import type { Visit } from "./visit.ts";

/** The minimum terminal width for a side panel. */
const wideFrom = 160;
const asideWidth = 76;
const between = " │ ";

export function widthsBeside(width: number): { main: number; aside: number } | undefined {
  if (width < wideFrom) return undefined;
  return { main: width - asideWidth - between.length, aside: asideWidth };
}

export function bodyOf(
  { rows, aside }: Sheet,
  { cursor, chosen }: Visit,
  { width, height }: { readonly width: number; readonly height: number },
): readonly Line[] {
  const selected = cursor.settle(rows, height);
  const beside = aside && widthsBeside(width);
  const room = beside?.main ?? width;
  const seen = rows
    .slice(cursor.top, cursor.top + height)
    .map((row, index) => (index === 0 && row.heading) || row);
  const lines = drawn(seen, rows[selected ?? -1]).map((line, index) => {
    const marked = chosen.has(seen[index]?.logs ?? "") ? chosenLine(line) : line;
    if (cursor.top + index !== selected) return marked;
    return restyled(fitted(marked, room), { colour: "plain", emphasis: "reverse" });
  });
  if (!aside || !beside) return lines;
  const side = drawn(aside.slice(0, height));
  return Array.from({ length: height }, (_, y) => [
    ...fitted(lines[y] ?? [], room),
    quiet(between),
    ...(side[y] ?? []),
  ]);
}

/** Replaces the row's leading mark with an arrow. */
function chosenLine(line: Line): Line {
  const at = line.findIndex(({ text }) => text !== "");
  const marked = line.map((each, index) =>
    index === at ? { ...each, text: `▸${each.text.slice(1)}` } : each,
  );
  return restyled(marked, { emphasis: "bold" });
}

function drawn(rows: readonly Row[], selected?: Row): readonly Line[] {
  for (const row of rows) row.measure?.();
  return rows.map((row) => row.draw(row === selected));
}
