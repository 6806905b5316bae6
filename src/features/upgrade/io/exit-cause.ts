/**
 * Extracts the cause of a crash from stderr, as a suffix in parentheses. Returns "" if it finds
 * none.
 */
export function formatExitCause(stderr: string): string {
  const lines = stderr.trimEnd().split("\n");
  const line =
    lines.findLast((each) => /^(\w*Error\b|skein: )|: error |not found/.test(each)) ??
    // In longer output, such as a log, the last line need not be the cause.
    (lines.length === 1 ? lines[0] : undefined);
  return line ? ` (${line.slice(0, 300)})` : "";
}
