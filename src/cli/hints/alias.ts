/**
 * A compatibility alias: a command of another tool and its Skein equivalent.
 *
 * In `pattern`, `a|b` matches either word, `NAME` any word and `NAME...` one or more; brackets mark
 * optional words. A flag may appear anywhere, and is written `--flag=VALUE` if it takes a value.
 * `COMMAND...` takes all remaining words, including flags. The captured words are substituted into
 * `replacement`.
 */
export type CompatAlias =
  | { readonly kind: "same"; readonly pattern: string; readonly replacement: string }
  | {
      readonly kind: "near";
      readonly pattern: string;
      readonly replacement: string;
      readonly note: string;
    }
  | {
      readonly kind: "none";
      readonly pattern: string;
      readonly replacement?: never;
      readonly note: string;
    };

export type AliasTable = {
  readonly title: string;
  /** The tool's command names, which may be typed as a prefix. */
  readonly names: readonly string[];
  /** Among equally specific matches, the first wins. */
  readonly aliases: readonly CompatAlias[];
};

export type FlagAliases = {
  /** The Skein commands that these aliases apply to. Undefined means all. */
  readonly commands?: readonly string[];
  readonly aliases: readonly CompatAlias[];
};

/** An exact equivalent, which is run. */
export function same(pattern: string, replacement: string = pattern): CompatAlias {
  return { kind: "same", pattern, replacement };
}

/** An approximate equivalent, which is only suggested. */
export function near(pattern: string, replacement: string, note: string): CompatAlias {
  return { kind: "near", pattern, replacement, note };
}

/** A command without an equivalent. */
export function none(pattern: string, note: string): CompatAlias {
  return { kind: "none", pattern, note };
}
