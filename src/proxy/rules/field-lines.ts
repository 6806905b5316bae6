/** Fields as text that a parser has passed: lines of `Name: value`, each with its CRLF. */

/** An empty value stands for no field. */
export type Field = { readonly name: string; readonly value: string };

/** Makes a reader of one field, which joins several lines as a list. */
export function fieldReader(name: string): (lines: string) => string | undefined {
  const pattern = new RegExp(`^${RegExp.escape(name)}:.*`, "gim");
  return (lines) =>
    lines
      .match(pattern)
      ?.map((line) => line.slice(name.length + 1).trim())
      .join(", ");
}

/** Makes a function that puts these in the place of all that CGI would take for the same. */
export function fieldWriter(fields: readonly Field[]): (lines: string) => string {
  if (fields.length === 0) return (lines) => lines;
  const names = fields.map(({ name }) => name.replace(/[^a-z\d]/gi, "[^a-z\\d:\\s]"));
  const pattern = new RegExp(`^(?:${names.join("|")}):.*\r\n`, "gim");
  const added = fields.map(({ name, value }) => value && `${name}: ${value}\r\n`).join("");
  return (lines) => lines.replace(pattern, "") + added;
}
