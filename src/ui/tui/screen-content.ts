// The content of a terminal UI screen, as rows with key commands, and helpers that build it.

import type { KeyAction, Polled, UiChange, UiRoute } from "../model/index.ts";
import { bold, type Line, quiet, type Span, span, wrapHanging } from "./line.ts";

/** The shared routes, plus those of the terminal UI alone. */
export type TuiRoute =
  | UiRoute
  | { readonly kind: "keys" }
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  | { readonly kind: "details"; readonly object: string };

export type ShellTarget = {
  readonly taskId: string;
  /** `shop/web.2 on n1`. */
  readonly title: string;
  readonly container?: string;
};

/** A key's effect on a row or screen. */
export type KeyCommand = { readonly action: KeyAction; readonly label: string } & (
  | { readonly route: TuiRoute }
  | { readonly change: UiChange }
  | { readonly shell: ShellTarget }
  /** Explains why the key does not work here. */
  | { readonly refusal: string }
);

/** One line of a screen. Only visible rows are measured and drawn. */
export type Row = {
  readonly draw: (isSelected: boolean) => Line;
  /** Makes the row selectable. Consecutive rows with the same key form one item. */
  readonly key?: string;
  readonly commands?: () => readonly KeyCommand[];
  /** Called for all visible rows before any is drawn. */
  readonly measure?: () => void;
  /** A sticky heading, shown when this row is at the top. */
  readonly heading?: Row;
  /** Returns the full text, if the row was truncated. */
  readonly overflow?: () => string | undefined;
  /** The object name by which the row can be marked for logs. */
  readonly logs?: string;
};

export type ScreenContent = {
  readonly rows: readonly Row[];
  /** A side panel, for wide terminals. */
  readonly aside?: readonly Row[];
  /** Commands that apply whichever row is selected. */
  readonly commands?: readonly KeyCommand[];
  /** The numbers of shown and total items. Only screens with a count can be filtered. */
  readonly count?: { readonly shown: number; readonly all: number };
};

export const row = (...line: Span[]): Row => ({ draw: () => line });
export const gap: Row = row();

export function toRows(lines: readonly Line[], more: Omit<Row, "draw"> = {}): readonly Row[] {
  return lines.map((line) => ({ ...more, draw: () => line }));
}

export function paragraph(text: Span, width: number, indent = 0): readonly Row[] {
  return toRows(wrapHanging([span(" ".repeat(indent))], text, width));
}

/** Prepends a blank row and a title, unless there are no rows. */
export function section(title: string, rows: readonly Row[]): readonly Row[] {
  return rows.length === 0 ? [] : [gap, row(bold(title)), ...rows];
}

/** Renders names and values, omitting empty values and wrapping long ones. */
export function propertyRows(
  all: readonly (readonly [name: string, value: string | Span | Line])[],
  width: number,
): readonly Row[] {
  const shown = all
    .map(([name, value]) => [name, typeof value === "string" ? span(value) : value] as const)
    .filter(([, value]) => !("text" in value) || value.text !== "");
  const indent = Math.max(...shown.map(([name]) => name.length)) + 2;
  return shown.flatMap(([name, value]) => {
    const prefix = [quiet(`  ${name.padEnd(indent)}`)];
    return toRows("text" in value ? wrapHanging(prefix, value, width) : [[...prefix, ...value]]);
  });
}

/** Renders a polled value, or its loading or error state. */
export function polledRows<T>(
  polled: Polled<T> | undefined,
  width: number,
  rows: (value: T) => readonly Row[],
): readonly Row[] {
  if (polled === undefined) return [row(quiet("Loading…"))];
  return polled.error === undefined
    ? rows(polled.value)
    : paragraph(span(polled.error, "warning"), width);
}
