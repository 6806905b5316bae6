/**
 * What people type elsewhere, and what that is here.
 *
 * In `typed`, `a|b` is either word, `NAME` any text, `NAME...` one word or more, and what stands in
 * brackets may be missing. A flag may stand anywhere, and is written `--flag=VALUE` if it takes a
 * value. `COMMAND...` takes all that is left, also what looks like a flag. `ours` is filled with
 * what the names stood for.
 */
export type Habit =
  | { readonly kind: "same"; readonly typed: string; readonly ours: string }
  | { readonly kind: "near"; readonly typed: string; readonly ours: string; readonly note: string }
  | { readonly kind: "none"; readonly typed: string; readonly ours?: never; readonly note: string };

export type Tool = {
  readonly title: string;
  /** The words by which it is called, which may be typed too. */
  readonly names: readonly string[];
  /** The first that fits counts. */
  readonly habits: readonly Habit[];
};

export type FlagHabits = {
  /** Our commands; absent: all. */
  readonly commands?: readonly string[];
  readonly habits: readonly Habit[];
};

/** It has one meaning here, and is run. */
export function same(typed: string, ours: string = typed): Habit {
  return { kind: "same", typed, ours };
}

/** Ours does more, less or something else, and is only offered. */
export function near(typed: string, ours: string, note: string): Habit {
  return { kind: "near", typed, ours, note };
}

/** No command does that. */
export function none(typed: string, note: string): Habit {
  return { kind: "none", typed, note };
}
