// Of a repeated key only the last value counts. That is refused where it drops a whole object,
// which a Git source would then prune. Other repeats warn, since Kubernetes and Helm accept them.

import { type Document, errorAt, refuseMistypedSeparator } from "./documents.ts";
import {
  findEntry,
  listRepeatedKeys,
  type Outline,
  type RepeatedKey,
  walkOutline,
} from "./outline.ts";

const headerKeys = ["apiVersion", "kind", "metadata"];

export function warnOfRepeatedKeys(
  { name, outline }: Document,
  warn: (text: string) => void,
): void {
  for (const { key, earlier, later } of walkOutline(outline).flatMap(listRepeatedKeys))
    warn(
      `${name}:${later.line}: the key \`${key}\` is repeated, so its value in line ${earlier.line} is ignored. Merge the two, or remove one.`,
    );
}

/** Refuses two objects in one mapping: a missing `---`, or a missing `-` in a List. */
export function refuseMergedObjects(document: Document, object = document.outline): void {
  const headers = listRepeatedKeys(object).filter(({ key }) => headerKeys.includes(key));
  const hasSecondHeader = new Set(headers.map(({ key }) => key)).size > 1;
  const [first] = headers;
  if (first && (hasSecondHeader || headers.some(changesIdentity))) {
    const { key, earlier, later } = first;
    refuseMistypedSeparator(document, later.line);
    throw errorAt(
      document,
      later.line,
      `a second object starts here and would replace the first, whose \`${key}\` is in line ${earlier.line}. ${suggestSeparator(document, object)}`,
    );
  }
  refuseRepeatedLists(document, ["items"], object);
  for (const item of findEntry(object, "items")?.children ?? [])
    refuseMergedObjects(document, item);
}

/** Refuses a repeat of one of `keys`, each of which lists objects or their files. */
export function refuseRepeatedLists(
  document: Document,
  keys: readonly string[],
  mapping = document.outline,
): void {
  const repeat = listRepeatedKeys(mapping).find(({ key }) => keys.includes(key));
  if (repeat === undefined) return;
  throw errorAt(
    document,
    repeat.later.line,
    `the key \`${repeat.key}\` is repeated, which would drop all that it lists in line ${repeat.earlier.line}. Merge the two lists.`,
  );
}

function changesIdentity({ key, earlier, later }: RepeatedKey): boolean {
  if (key === "kind") return earlier.text !== later.text;
  return ["name", "namespace"].some((field) => {
    const before = findEntry(earlier, field);
    const after = findEntry(later, field);
    return before !== undefined && after !== undefined && before.text !== after.text;
  });
}

function suggestSeparator(document: Document, object: Outline): string {
  if (document.text.trimStart().startsWith("{"))
    return "Give each object its own braces, among the `items` of a List.";
  return object === document.outline
    ? "Add a line with `---` between them."
    : "Start each item of the list with `- `.";
}
