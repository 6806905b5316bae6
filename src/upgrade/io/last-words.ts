/** The line in which a program that has ended says why, as the end of a sentence; else nothing. */
export function lastWords(stderr: string): string {
  const line = stderr
    .split("\n")
    .findLast((each) => /^(\w*Error\b|skein: )|: error |not found/.test(each));
  return line === undefined ? "" : ` (${line.slice(0, 300)})`;
}
