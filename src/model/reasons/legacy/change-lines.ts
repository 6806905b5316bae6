import type { FieldChange } from "../field-change.ts";

const patterns = [
  ["added", /^(?<field>.*?) added(?:: (?<after>.*))?$/],
  ["removed", /^(?<field>.*?) removed(?: \(was (?<before>.*)\))?$/],
  ["changed", /^(?<field>.*) (?<before>\S+) -> (?<after>\S+)$/],
] as const;

export type ChangeLine = { readonly text: string; readonly change?: FieldChange | undefined };

/** Pairs the lines of a spec diff with their fields. An older daemon sends only the lines. */
export function pairChangeLines(
  lines: readonly string[],
  fields: readonly FieldChange[] | undefined,
): readonly ChangeLine[] {
  return lines.map((text, index) => ({
    text,
    change: fields ? fields[index] : parseChangeLine(text),
  }));
}

function parseChangeLine(line: string): FieldChange | undefined {
  for (const [kind, pattern] of patterns) {
    const { field, before, after } = pattern.exec(line)?.groups ?? {};
    if (field !== undefined) return { field, kind, before, after };
  }
  return undefined;
}
