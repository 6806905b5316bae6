/** The line in which a program that has ended says why, as the end of a sentence; else nothing. */
export function lastWords(stderr: string): string {
  const lines = stderr.trimEnd().split("\n");
  const line =
    lines.findLast((each) => /^(\w*Error\b|skein: )|: error |not found/.test(each)) ??
    // Among many, as in a log, the last need not be the cause.
    (lines.length === 1 ? lines[0] : undefined);
  return line ? ` (${line.slice(0, 300)})` : "";
}
