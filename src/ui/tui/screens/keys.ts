import { keyActions, keyBindings, type Mark, taskMarks } from "../../model/index.ts";
import { markGlyph } from "../glyphs.ts";
import { blank, bold, type Line, lineWidth, span } from "../line.ts";
import { type ScreenContent, toRows } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";

const columnWidth = 26;

function entry(keys: string, label: string, keysWidth: number): Line {
  return [span(keys.padEnd(keysWidth), "cyan"), span(label)];
}

function group(title: string, name: string): readonly Line[] {
  const members = keyActions
    .map((action) => keyBindings[action])
    .filter((each) => each.group === name);
  const keysWidth = Math.max(...members.map(({ keys: [key = ""] }) => key.length)) + 2;
  const lines = members.flatMap(({ keys: [key = ""], label }) =>
    label.split("; ").map((part, index) => entry(index === 0 ? key : "", part, keysWidth)),
  );
  return [[bold(title)], ...lines];
}

/** The help screen for `?`: three columns that fit an 80 by 24 terminal. */
export function keysScreen({ width }: ScreenContext): ScreenContent {
  const legend = Object.entries(taskMarks).map(([mark, { text }]) => [
    markGlyph(mark as Mark),
    blank(1),
    span(text),
  ]);
  const columns = [
    [...group("Move", "move"), entry("q", "quit", 8), [], ...group("In logs", "logs")],
    [...group("Inspect", "inspect"), [], ...group("Views", "views")],
    [...group("Change (confirms first)", "change"), [], [bold("Tasks")], ...legend],
  ];
  if (width < columns.length * columnWidth)
    return { rows: toRows(columns.flatMap((lines) => [...lines, []])) };
  const height = Math.max(...columns.map(({ length }) => length));
  return {
    rows: toRows(
      Array.from({ length: height }, (_, y) =>
        columns.flatMap(({ [y]: line = [] }) => [...line, blank(columnWidth - lineWidth(line))]),
      ),
    ),
  };
}
