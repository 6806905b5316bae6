/**
 * Ignores column widths and empty lines. `…` matches any text within a line or, alone on a line,
 * any number of lines.
 */
export function matchesOutput(actual: string, expected: string): boolean {
  const splitLines = (text: string) =>
    text.split("\n").flatMap((line) => line.trim().replaceAll(/ +/g, " ") || []);
  const pattern = splitLines(expected).map((line) =>
    line === "…" ? "(?:[^\\n]*\\n)*" : `${line.split("…").map(RegExp.escape).join(".*")}\\n`,
  );
  return new RegExp(`^${pattern.join("")}$`).test([...splitLines(actual), ""].join("\n"));
}
