/**
 * A compatibility alias: a command of another tool and its Skein equivalent.
 *
 * In `pattern`, `a|b` matches either word, `NAME` any word and `NAME...` one or more; brackets mark
 * optional words. A flag may appear anywhere, and is written `--flag=VALUE` if it takes a value.
 * `COMMAND...` takes all remaining words, including flags. The captured words are substituted into
 * `replacement`.
 */
export type Habit =
  | { readonly kind: "same"; readonly typed: string; readonly ours: string }
  | { readonly kind: "near"; readonly typed: string; readonly ours: string; readonly note: string }
  | { readonly kind: "none"; readonly typed: string; readonly ours?: never; readonly note: string };

export type Tool = {
  readonly title: string;
  /** The tool's command names, which may be typed as a prefix. */
  readonly names: readonly string[];
  /** Among equally specific matches, the first wins. */
  readonly habits: readonly Habit[];
};

export type FlagHabits = {
  /** The Skein commands that these aliases apply to. Undefined means all. */
  readonly commands?: readonly string[];
  readonly habits: readonly Habit[];
};

/** An exact equivalent, which is run. */
export function same(typed: string, ours: string = typed): Habit {
  return { kind: "same", typed, ours };
}

/** An approximate equivalent, which is only suggested. */
export function near(typed: string, ours: string, note: string): Habit {
  return { kind: "near", typed, ours, note };
}

/** A command without an equivalent. */
export function none(typed: string, note: string): Habit {
  return { kind: "none", typed, note };
}
