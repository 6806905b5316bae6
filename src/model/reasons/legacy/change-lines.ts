type ChangeLine =
  | { readonly kind: "added" | "removed"; readonly fact: string; readonly rest: string }
  | {
      readonly kind: "changed";
      readonly fact: string;
      readonly before: string;
      readonly after: string;
    };

/** Parses a line of a spec's difference, for display. The API and the audit log hold only the text. */
export function parseChangeLine(line: string): ChangeLine | undefined {
  const [, fact = "", kind, rest = ""] =
    /^(.*?) (added|removed)(: .*| \(was .*|)$/.exec(line) ?? [];
  if (kind === "added" || kind === "removed") return { kind, fact, rest };
  const [, name, before = "", after = ""] = /^(.*) (\S+) -> (\S+)$/.exec(line) ?? [];
  return name === undefined ? undefined : { kind: "changed", fact: name, before, after };
}
