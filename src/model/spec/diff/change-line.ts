import type { FieldChange } from "../../reasons/field-change.ts";

const maxShownLength = 60;
/** Of longer values: so much before the first difference, and at least so much from there on. */
const shownBefore = 20;
const shownAfter = 20;

/** What has become of one fact; undefined where nothing has. */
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
  const isBare = isPrivate || field.startsWith("constraint ");
  const value = shown(withShortDigests(oneLine(before ?? after)));
  if (before === undefined) return { field, kind: "added", ...(!isBare && { after: value }) };
  if (after === undefined) return { field, kind: "removed", ...(!isBare && { before: value }) };
  if (isPrivate) return { field, kind: "changed" };
  // Values that differ in their white space only would look alike on one line.
  const isSpace = oneLine(before) === oneLine(after);
  const lineOf = isSpace ? (text: string) => JSON.stringify(text) : oneLine;
  const isAlike = withShortDigests(before) === withShortDigests(after);
  const [left = "", right = ""] = [before, after].map((text) =>
    lineOf(isAlike ? text : withShortDigests(text)),
  );
  const from = firstShown(left, right);
  return { field, kind: "changed", before: shown(left, from), after: shown(right, from) };
}

/** From where on two values are shown, so that it is seen where they differ. */
function firstShown(before: string, after: string): number {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same += 1;
  return same < maxShownLength - shownAfter ? 0 : same - shownBefore;
}

function shown(line: string, from = 0): string {
  if (line === "") return '""';
  if (line.length <= maxShownLength) return line;
  const rest = from === 0 ? line : `…${line.slice(from)}`;
  return rest.length > maxShownLength ? `${rest.slice(0, maxShownLength - 1)}…` : rest;
}

function withShortDigests(text: string): string {
  return text.replace(/(?<=@(?:sha256|content):[a-f0-9]{12})[a-f0-9]{52}/g, "");
}

function oneLine(text = ""): string {
  return text.replace(/\s+/g, " ");
}
