/** Reads and rewrites header fields in validated text: `Name: value` lines, each with its CRLF. */

/** An empty value removes the field. With `isAdded`, existing lines stay. */
export type Field = {
  readonly name: string;
  readonly value: string;
  readonly isAdded?: true | undefined;
};

/** Creates a reader for one field, which joins repeated lines with commas. */
export function createFieldReader(name: string): (lines: string) => string | undefined {
  const pattern = new RegExp(`^${RegExp.escape(name)}:.*`, "gim");
  return (lines) =>
    lines
      .match(pattern)
      ?.map((line) => line.slice(name.length + 1).trim())
      .join(", ");
}

/**
 * Creates a function that sets these fields, replacing every name that CGI would treat as equal.
 */
export function createFieldWriter(fields: readonly Field[]): (lines: string) => string {
  if (fields.length === 0) return (lines) => lines;
  const names = fields
    .filter(({ isAdded }) => !isAdded)
    .map(({ name }) => name.replace(/[^a-z\d]/gi, "[^a-z\\d:\\s]"));
  const pattern = new RegExp(`^(?:${names.join("|")}):.*\r\n`, "gim");
  const added = fields.map(({ name, value }) => value && `${name}: ${value}\r\n`).join("");
  return (lines) => lines.replace(pattern, "") + added;
}

/** Creates a function that removes these fields in every spelling. */
export function createFieldRemover(names: readonly string[]): (lines: string) => string {
  return createFieldWriter(names.map((name) => ({ name, value: "" })));
}

/** Creates a function that returns only the lines of these fields. */
export function createFieldSelector(names: readonly string[]): (lines: string) => string {
  const pattern = new RegExp(`^(?:${names.map(RegExp.escape).join("|")}):.*\r\n`, "gim");
  return (lines) => lines.match(pattern)?.join("") ?? "";
}
