// Renders the visible rows of a screen, with the selection and an optional side panel.

import { fitLine, type Line, quiet, restyle } from "./line.ts";
import type { Row, ScreenContent } from "./screen-content.ts";
import type { ScreenState } from "./screen-state.ts";

/** The minimum terminal width for a side panel. */
const minWidthForAside = 160;
const asideWidth = 76;
const separator = " │ ";

export function splitWidths(width: number): { main: number; aside: number } | undefined {
  if (width < minWidthForAside) return undefined;
  return { main: width - asideWidth - separator.length, aside: asideWidth };
}

export function renderBody(
  { rows, aside }: ScreenContent,
  { cursor, marked: markedObjects }: ScreenState,
  { width, height }: { readonly width: number; readonly height: number },
): readonly Line[] {
  const selected = cursor.settle(rows, height);
  const widths = aside && splitWidths(width);
  const mainWidth = widths?.main ?? width;
  const visible = rows
    .slice(cursor.top, cursor.top + height)
    .map((row, index) => (index === 0 && row.heading) || row);
  const lines = renderRows(visible, rows[selected ?? -1]).map((line, index) => {
    const marked = markedObjects.has(visible[index]?.logs ?? "") ? markSelected(line) : line;
    if (cursor.top + index !== selected) return marked;
    return restyle(fitLine(marked, mainWidth), { colour: "plain", emphasis: "reverse" });
  });
  if (!aside || !widths) return lines;
  const side = renderRows(aside.slice(0, height));
  return Array.from({ length: height }, (_, y) => [
    ...fitLine(lines[y] ?? [], mainWidth),
    quiet(separator),
    ...(side[y] ?? []),
  ]);
}

/** Replaces the row's leading mark with an arrow. */
function markSelected(line: Line): Line {
  const at = line.findIndex(({ text }) => text !== "");
  const marked = line.map((each, index) =>
    index === at ? { ...each, text: `▸${each.text.slice(1)}` } : each,
  );
  return restyle(marked, { emphasis: "bold" });
}

function renderRows(rows: readonly Row[], selected?: Row): readonly Line[] {
  for (const row of rows) row.measure?.();
  return rows.map((row) => row.draw(row === selected));
}
