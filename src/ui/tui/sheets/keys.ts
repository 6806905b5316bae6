import { bindings, type Mark, marks, verbs } from "../../model/index.ts";
import { markOf } from "../glyphs.ts";
import { blank, bold, type Line, lengthOf, span } from "../line.ts";
import { rowsOf, type Sheet } from "../sheet.ts";
import type { Scene } from "../visit.ts";

const columnWidth = 26;

function entry(keys: string, label: string, keysWidth: number): Line {
  return [span(keys.padEnd(keysWidth), "cyan"), span(label)];
}

function group(title: string, name: string): readonly Line[] {
  const members = verbs.map((verb) => bindings[verb]).filter((each) => each.group === name);
  const keysWidth = Math.max(...members.map(({ keys: [key = ""] }) => key.length)) + 2;
  const lines = members.flatMap(({ keys: [key = ""], label }) =>
    label.split("; ").map((part, index) => entry(index === 0 ? key : "", part, keysWidth)),
  );
  return [[bold(title)], ...lines];
}

/** The help screen for `?`: three columns that fit an 80 by 24 terminal. */
export function keysSheet({ width }: Scene): Sheet {
  const legend = Object.entries(marks).map(([mark, { text }]) => [
    markOf(mark as Mark),
    blank(1),
    span(text),
  ]);
  const columns = [
    [...group("Move", "move"), entry("q", "quit", 8), [], ...group("In logs", "logs")],
    [...group("Inspect", "inspect"), [], ...group("Views", "views")],
    [...group("Change (confirms first)", "change"), [], [bold("Tasks")], ...legend],
  ];
  if (width < columns.length * columnWidth)
    return { rows: rowsOf(columns.flatMap((lines) => [...lines, []])) };
  const height = Math.max(...columns.map(({ length }) => length));
  return {
    rows: rowsOf(
      Array.from({ length: height }, (_, y) =>
        columns.flatMap(({ [y]: line = [] }) => [...line, blank(columnWidth - lengthOf(line))]),
      ),
    ),
  };
}
