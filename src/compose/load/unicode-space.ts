// Detects Unicode spaces that break YAML syntax.

/** Characters that look like spaces but are not YAML whitespace. Common in text from web pages. */
const unicodeSpace = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff]/;
const asIndent = new RegExp(`^(?:- )?(${unicodeSpace.source})`);
const afterColon = new RegExp(`^[^\\s:]+:(${unicodeSpace.source})`);

const names: Readonly<Record<string, string>> = {
  "\u00a0": "no-break space",
  "\u200b": "zero-width space",
  "\u3000": "ideographic space",
  "\ufeff": "byte-order mark",
};

/** Describes such a character in the indentation of a key, or after its colon. */
export function findUnicodeSpace(
  text: string,
): { readonly message: string; readonly hint: string } | undefined {
  const [, found = ""] = afterColon.exec(text) ?? asIndent.exec(text) ?? [];
  if (found === "") return undefined;
  const code = found.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const where = asIndent.test(text) ? "before" : "after the colon of";
  const word = text.replace(asIndent, "").split(":")[0]?.trim();
  return {
    message: `there is a ${names[found] ?? "Unicode space"} (U+${code}) ${where} \`${word}\`, which YAML does not treat as a space`,
    hint: "replace it with a normal space",
  };
}
