/** What looks like a space and is none to YAML; it comes with text copied from a web page. */
const oddSpace = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff]/;
const asIndent = new RegExp(`^(?:- )?(${oddSpace.source})`);
const afterColon = new RegExp(`^[^\\s:]+:(${oddSpace.source})`);

const names: Readonly<Record<string, string>> = {
  "\u00a0": "no-break space",
  "\u200b": "zero-width space",
  "\u3000": "ideographic space",
  "\ufeff": "byte-order mark",
};

/** The invisible cause, where a key, or a line that should be one, has such a character in it. */
export function oddSpaceProblem(
  text: string,
): { readonly message: string; readonly hint: string } | undefined {
  const [, found = ""] = afterColon.exec(text) ?? asIndent.exec(text) ?? [];
  if (found === "") return undefined;
  const code = found.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const where = asIndent.test(text) ? "before" : "after the colon of";
  const word = text.replace(asIndent, "").split(":")[0]?.trim();
  return {
    message: `${where} \`${word}\` stands a ${names[found] ?? "strange space"} (U+${code}), which is no space to YAML`,
    hint: "type a space in its place",
  };
}
