// Asks for confirmation on a terminal.

import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

export type YesFlag = { readonly yes?: boolean | undefined };

type Confirmation = YesFlag & {
  /** Whole lines that describe the effect. They are printed only if the user is prompted. */
  readonly preview?: string;
  readonly question: string;
  /** A word to type instead of `y`. */
  readonly word?: string;
  /** The error without a terminal or `--yes`. If unset, scripts proceed. */
  readonly refusal?: string;
};

/**
 * Resolves if the user confirms.
 *
 * @throws CliError `interrupted` if the user declines, `usage` with `refusal`
 */
export async function confirm(
  session: Pick<Session, "ask" | "note">,
  question: Confirmation,
): Promise<void> {
  if (!(await askYesNo(session, question)))
    throw new CliError("interrupted", "Nothing was changed.");
}

/** Like {@link confirm}, but returns false if the user declines. */
export async function askYesNo(
  { ask, note }: Pick<Session, "ask" | "note">,
  { yes, preview, question, word, refusal }: Confirmation,
): Promise<boolean> {
  if (yes === true) return true;
  if (ask === undefined) {
    if (refusal !== undefined) throw new CliError("usage", refusal);
    return true;
  }
  if (preview !== undefined) note(preview);
  if (word === undefined) return /^y(es)?$/i.test((await ask(`${question} [y/N] `)).trim());
  return (await ask(`${question} Type "${word}": `)).trim() === word;
}
