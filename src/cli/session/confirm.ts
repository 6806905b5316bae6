import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

export type YesFlag = { readonly yes?: boolean | undefined };

type Question = YesFlag & {
  /** What would happen, in whole lines. A function is called only if somebody is asked. */
  readonly would?: string | (() => Promise<string>);
  readonly question: string;
  /** What has to be typed instead of `y`. */
  readonly word?: string;
  /** The error where there is neither a terminal nor `--yes`. Without one, a script goes on. */
  readonly refusal?: string;
};

/**
 * Returns if the person at the terminal agrees.
 * @throws CliError `interrupted` for any other answer, `usage` with the `refusal`
 */
export async function confirm(
  session: Pick<Session, "ask" | "note">,
  question: Question,
): Promise<void> {
  if (!(await agrees(session, question))) throw new CliError("interrupted", "Nothing was changed.");
}

/** As {@link confirm}, for a command that goes on after a no. */
export async function agrees(
  { ask, note }: Pick<Session, "ask" | "note">,
  { yes, would, question, word, refusal }: Question,
): Promise<boolean> {
  if (yes === true) return true;
  if (ask === undefined) {
    if (refusal !== undefined) throw new CliError("usage", refusal);
    return true;
  }
  if (would !== undefined) note(typeof would === "string" ? would : await would());
  if (word === undefined) return /^y(es)?$/i.test((await ask(`${question} [y/N] `)).trim());
  return (await ask(`${question} Type "${word}": `)).trim() === word;
}
