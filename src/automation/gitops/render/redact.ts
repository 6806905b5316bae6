// Removes secret values from the messages of parsers and programs.

/** Go's YAML parser quotes this much of a long value. */
const fragmentLength = 7;
/** Shorter values cannot be told from line numbers. */
const minLength = 3;

/** Also finds fragments, since messages truncate, split and escape what they quote. */
export function redactValues(text: string, values: readonly string[]): string {
  if (values.length === 0) return text;
  const all = values.join("\0");
  const masked = text.split("");
  for (let start = 0, end = fragmentLength; end <= text.length; start++, end++) {
    if (all.includes(text.slice(start, end))) masked.fill("\0", start, end);
  }
  for (const value of values) {
    if (value.length < minLength || value.length >= fragmentLength) continue;
    for (const { index } of text.matchAll(new RegExp(RegExp.escape(value), "g")))
      masked.fill("\0", index, index + value.length);
  }
  return masked.join("").replaceAll(/\0+/g, "[redacted]");
}
