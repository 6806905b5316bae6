import type { Change, Place, Polled, Verb } from "../model/index.ts";
import { bold, flowed, type Line, quiet, type Span, span } from "./line.ts";

/** The places of all views, and those that only a terminal has. */
export type Stop =
  | Place
  | { readonly kind: "keys" }
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  | { readonly kind: "details"; readonly object: string };

export type ShellTarget = {
  readonly taskId: string;
  /** `shop/web.2 on n1`. */
  readonly title: string;
  readonly container?: string;
};

/** What a key does to a row. */
export type Offer = { readonly verb: Verb; readonly label: string } & (
  | { readonly stop: Stop }
  | { readonly change: Change }
  | { readonly shell: ShellTarget }
  /** Why not, to who expects it to work. */
  | { readonly refusal: string }
);

/** One line of what a place shows. Only those in the window are measured and drawn. */
export type Row = {
  readonly draw: (isSelected: boolean) => Line;
  /** Of what can be selected. Rows in a run that have the same are one thing. */
  readonly key?: string;
  readonly offers?: () => readonly Offer[];
  /** Called for all rows in the window before any is drawn. */
  readonly measure?: () => void;
  /** Stays at the top while this row is the first. */
  readonly heading?: Row;
  /** In full, what there was no room for. */
  readonly rest?: () => string | undefined;
  /** By which it can be chosen for logs. */
  readonly logs?: string;
};

/** What a place shows. */
export type Sheet = {
  readonly rows: readonly Row[];
  /** At the right of a wide terminal. */
  readonly aside?: readonly Row[];
  /** Whichever row is selected. */
  readonly offers?: readonly Offer[];
  /** Of a list: how many it shows, of how many. Only such a sheet can be filtered. */
  readonly count?: { readonly shown: number; readonly all: number };
};

export const row = (...line: Span[]): Row => ({ draw: () => line });
export const gap: Row = row();

export function rowsOf(lines: readonly Line[], more: Omit<Row, "draw"> = {}): readonly Row[] {
  return lines.map((line) => ({ ...more, draw: () => line }));
}

export function sentence(text: Span, width: number, indent = 0): readonly Row[] {
  return rowsOf(flowed([span(" ".repeat(indent))], text, width));
}

/** Below a gap and its title; nothing where there are no rows. */
export function section(title: string, rows: readonly Row[]): readonly Row[] {
  return rows.length === 0 ? [] : [gap, row(bold(title)), ...rows];
}

/** Names with their values; empty ones are left out. A sentence goes on below itself. */
export function facts(
  all: readonly (readonly [name: string, value: string | Span | Line])[],
  width: number,
): readonly Row[] {
  const told = all
    .map(([name, value]) => [name, typeof value === "string" ? span(value) : value] as const)
    .filter(([, value]) => !("text" in value) || value.text !== "");
  const indent = Math.max(...told.map(([name]) => name.length)) + 2;
  return told.flatMap(([name, value]) => {
    const lead = [quiet(`  ${name.padEnd(indent)}`)];
    return rowsOf("text" in value ? flowed(lead, value, width) : [[...lead, ...value]]);
  });
}

/** The rows of an answer, or why there are none. */
export function answered<T>(
  polled: Polled<T> | undefined,
  width: number,
  rows: (value: T) => readonly Row[],
): readonly Row[] {
  if (polled === undefined) return [row(quiet("Asking…"))];
  return polled.error === undefined
    ? rows(polled.value)
    : sentence(span(polled.error, "warning"), width);
}
