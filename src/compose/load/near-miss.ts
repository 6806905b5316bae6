// Recognizes an unknown `x-` key as a misspelt or misplaced key of Skein's. Any other belongs to
// the user or to another tool.

import { editDistance } from "../../lib/did-you-mean.ts";
import { readBoolean } from "../../model/spec/scalars.ts";
import type { SectionName } from "../schema/key-schema.ts";
import { keyTable } from "../schema/key-table.ts";
import type { Tree } from "../schema/tree.ts";

type NearMiss = {
  readonly hint: string;
  /** The meant key protects data or access, so the file must not be deployed without it. */
  readonly isProtective: boolean;
};

const protectiveKeys: ReadonlySet<string> = new Set([
  ...["x-copies", "x-snapshots", "x-backup", "x-export", "x-shared"],
  ...["x-network", "x-failover", "x-machines", "x-context", "x-namespace"],
]);

const onVolume = "on the volume, under the top-level `volumes`";

/** The keys that mean nothing to other tools, as `x-backup` does, and where each belongs. */
const placesByKey: ReadonlyMap<string, string> = new Map([
  ["x-copies", onVolume],
  ["x-snapshots", onVolume],
  ["x-network", "in a service"],
  ["x-failover", "in a service"],
  ["x-machines", "in a service"],
]);

/** The keys that limit access inside `x-ingress` and `x-network`, where no key has a prefix. */
const accessKeys: readonly string[] = ["allow", "basic_auth", "forward_auth"];

/** Their value is a name, so a map or list such as `x-content` is no misspelling of them. */
const nameKeys: readonly string[] = ["x-context", "x-namespace"];

const maxEdits = 2;

export function findNearMiss(section: SectionName, key: string, value: Tree): NearMiss | undefined {
  // Users name their own anchors and notes at the top level, such as `x-network` or `x-contact`.
  const isTop = section === "top";
  const place = isTop ? undefined : placesByKey.get(key);
  if (place !== undefined) return { hint: `it belongs ${place}`, isProtective: true };
  if (!isTop && key === "x-backup" && decidesUpload(value)) {
    const hint = `it belongs ${onVolume}. To leave out a folder, see \`skein backup --exclude\``;
    return { hint, isProtective: true };
  }
  for (const known of Object.keys(keyTable[section])) {
    if (accessKeys.includes(known) && countEdits(key, `x-${known}`) < maxEdits)
      return { hint: `did you mean \`${known}\`?`, isProtective: true };
    if (!known.startsWith("x-")) continue;
    const edits = countEdits(key, known);
    if (edits > maxEdits || (nameKeys.includes(known) && value.kind !== "scalar")) continue;
    const isProtective = protectiveKeys.has(known) && (!isTop || edits < maxEdits);
    return { hint: `did you mean \`${known}\`?`, isProtective };
  }
  return undefined;
}

/** Whether a value of `x-backup` keeps data out of backups, or names a repository as Skein does. */
function decidesUpload(value: Tree): boolean {
  if (value.kind === "map") return value.entries.has("to") && value.entries.has("secret");
  return value.kind === "scalar" && readBoolean(value.text) === false;
}

function countEdits(key: string, known: string): number {
  const spellings = [known, known.replace(/ies$/, "y")];
  return Math.min(...spellings.map((each) => editDistance(key.toLowerCase(), each, maxEdits)));
}
