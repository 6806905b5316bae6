// Recognizes another tool's `x-copies`, `x-snapshots` and `x-backup`, so that its files still deploy.

import { findClosestMatch } from "../../../lib/did-you-mean.ts";
import { readBoolean } from "../../../model/spec/scalars.ts";
import { findRepositoryProblem } from "../../../model/spec/storage/protection.ts";
import type { Section } from "../../load/section.ts";
import { keyTable } from "../../schema/key-table.ts";
import type { Tree } from "../../schema/tree.ts";

/** A map with one of the `markers` is meant for Skein, whatever else it has. */
const forms = {
  "x-copies": {
    markers: ["count", "failover", "max_loss"],
    // An unset variable must not drop the standbys.
    isOwnText: (text: string) => !Number.isNaN(Number(text)),
    effect: "keeps no copies",
    example: "2",
  },
  "x-snapshots": {
    markers: ["hourly", "daily", "weekly"],
    isOwnText: () => false,
    effect: "keeps no snapshots for it",
    example: "{hourly: 24, daily: 7}",
  },
  "x-backup": {
    markers: ["to", "secret"],
    isOwnText: (text: string) =>
      readBoolean(text) === false || (text.startsWith("s3:http") && !findRepositoryProblem(text)),
    effect: "backs up nothing for it",
    example: "{to: ADDRESS, secret: NAME}",
  },
};

/** The keys of `x-backup` that refine `before`. */
export const commandKeys: readonly string[] = ["dump", "service", "timeout"];

type Key = keyof typeof forms;

/** Warns of each foreign key. A mistake in Skein's own form stays, and becomes an error. */
export function withoutForeignProtection(volume: Section): Section {
  const entries = new Map(volume.entries);
  for (const key of Object.keys(forms) as Key[]) {
    const entry = entries.get(key);
    if (entry === undefined || isOwn(key, entry.value)) continue;
    entries.delete(key);
    volume.diagnostics.notice(
      entry.keyPosition,
      `\`${key}\` is ignored in this form, so Skein ${forms[key].effect}`,
      `unless it is for another tool, write \`${key}: ${forms[key].example}\``,
    );
  }
  return volume.withEntries(entries);
}

function isOwn(key: Key, value: Tree): boolean {
  const { markers, isOwnText } = forms[key];
  if (value.kind === "list") return false;
  if (value.kind === "scalar") return value.type !== "null" && isOwnText(value.text);
  // Alone, these common words are more likely meant for another tool.
  const refinements = value.entries.has("before") ? [] : commandKeys;
  const known = Object.keys(keyTable[key]).filter((name) => !refinements.includes(name));
  const matches = [...value.entries.keys()].map((name) => findClosestMatch(name, known));
  return !matches.includes(undefined) || markers.some((name) => value.entries.has(name));
}
