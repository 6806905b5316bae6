// Builds the sentences of alerts: lists, plurals and capitalization.

import { splitSentences } from "../../model/reasons/sentences.ts";

const maxListed = 3;

/** `n1`, `n1 and n2`, `n1, n2, n3 and 4 more`. */
export function formatShortList(names: readonly string[]): string {
  const more = names.length - maxListed;
  const parts = more > 1 ? [...names.slice(0, maxListed), `${more} more`] : names;
  return parts.length < 2 ? parts.join("") : `${parts.slice(0, -1).join(", ")} and ${parts.at(-1)}`;
}

export function byCount(count: number, singular: string, plural: string): string {
  return count === 1 ? singular : plural;
}

/** `its task`, `all 3 tasks` or `2 of 3 tasks`. The verb that follows must agree with `count`. */
export function formatTaskShare(count: number, total: number): string {
  if (count < total) return `${count} of ${total} tasks`;
  return count === 1 ? "its task" : count === 2 ? "both tasks" : `all ${count} tasks`;
}

/** Capitalizes the text and ends it with a period. It must not start with a name. */
export function toSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

/** Converts a message into a clause of another sentence. */
export function toClause(message: string): string {
  return splitSentences(message)
    .map((each) => each.replace(/^(?:[A-Z][a-z]+|A)\b(?![-_./]|:\S)/, (word) => word.toLowerCase()))
    .join("; ");
}
