// Compares one field of two specs, and shortens its values for display in a diff.

import type { FieldChange } from "../../reasons/field-change.ts";

const maxShownLength = 60;
/** Characters of a long value shown before the first difference, and at least shown from it on. */
const contextBefore = 20;
const contextAfter = 20;

/** Returns the change to a field, or undefined if it is unchanged. */
export function compareField(
  field: string,
  {
    before,
    after,
    isPrivate,
  }: {
    readonly before: string | undefined;
    readonly after: string | undefined;
    readonly isPrivate: boolean;
  },
): FieldChange | undefined {
  if (before === after) return undefined;
  const omitsValue = isPrivate || field.startsWith("constraint ");
  const value = truncate(shortenDigests(oneLine(before ?? after)));
  if (before === undefined) return { field, kind: "added", ...(!omitsValue && { after: value }) };
  if (after === undefined) return { field, kind: "removed", ...(!omitsValue && { before: value }) };
  if (isPrivate) return { field, kind: "changed" };
  // Values that differ only in white space would look equal on one line.
  const differsInSpaceOnly = oneLine(before) === oneLine(after);
  const toLine = differsInSpaceOnly ? (text: string) => JSON.stringify(text) : oneLine;
  const needsFullDigests = shortenDigests(before) === shortenDigests(after);
  const [left = "", right = ""] = [before, after].map((text) =>
    toLine(needsFullDigests ? text : shortenDigests(text)),
  );
  const from = findDisplayOffset(left, right);
  return { field, kind: "changed", before: truncate(left, from), after: truncate(right, from) };
}

/** Returns the offset from which to show two values so that their first difference is visible. */
function findDisplayOffset(before: string, after: string): number {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same += 1;
  return same < maxShownLength - contextAfter ? 0 : same - contextBefore;
}

function truncate(line: string, from = 0): string {
  if (line === "") return '""';
  if (line.length <= maxShownLength) return line;
  const rest = from === 0 ? line : `…${line.slice(from)}`;
  return rest.length > maxShownLength ? `${rest.slice(0, maxShownLength - 1)}…` : rest;
}

function shortenDigests(text: string): string {
  return text.replace(/(?<=@(?:sha256|content):[a-f0-9]{12})[a-f0-9]{52}/g, "");
}

function oneLine(text = ""): string {
  return text.replace(/\s+/g, " ");
}
