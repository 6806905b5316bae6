// Guards the commands that replace a whole set of settings, where an omitted flag removes one.

import { confirm, type YesFlag } from "./confirm.ts";
import type { Session } from "./session.ts";

/** A setting as the user would type it. It is kept if the new settings have one with its `key`. */
export type Setting = { readonly key: string; readonly text: string };

/** A flag with at most one value. Another value changes the setting, and does not drop it. */
export function singleFlag(flag: string, value: string | true | undefined): Setting[] {
  if (value === undefined) return [];
  return [{ key: flag, text: value === true ? flag : `${flag} ${value}` }];
}

/** A repeatable flag. Each of its values is a setting. */
export function repeatedFlag(flag: string, values: readonly string[] = []): Setting[] {
  return values.map((value) => ({ key: `${flag} ${value}`, text: `${flag} ${value}` }));
}

/** A repeatable flag that takes `KEY=VALUE`. Another value for a key changes that setting. */
export function keyedFlag(flag: string, values: Readonly<Record<string, string>> = {}): Setting[] {
  return Object.entries(values).map(([key, value]) => ({
    key: `${flag} ${key}`,
    text: `${flag} ${key}=${value}`,
  }));
}

/** A flag whose values are joined with commas. */
export function listFlag(flag: string, list = ""): Setting[] {
  const values = list.split(",").map((value) => value.trim());
  return repeatedFlag(
    flag,
    values.filter((value) => value !== ""),
  );
}

type Replacement = {
  /** For example `the quota of shop`. */
  readonly subject: string;
  readonly before: readonly Setting[];
  readonly after: readonly Setting[];
};

/**
 * Prints the settings that a command drops, and asks on a terminal. A script goes on.
 *
 * @throws CliError `interrupted` if the user declines
 */
export async function confirmDropped(
  session: Pick<Session, "ask" | "note">,
  { yes, dryRun }: YesFlag & { readonly dryRun?: boolean | undefined },
  { subject, before, after }: Replacement,
): Promise<void> {
  const kept = new Set(after.map(({ key }) => key));
  const dropped = before.filter(({ key }) => !kept.has(key));
  if (dropped.length === 0) return;
  const lines = dropped.map(({ text }) => `  ${text}\n`).join("");
  session.note(`warning: this replaces ${subject}, and drops what you did not repeat:\n${lines}`);
  if (!dryRun) await confirm(session, { yes, question: "Continue?" });
}
