/**
 * Converts the line breaks of a file that has only carriage returns. In any other file, a bare
 * carriage return may be part of a value, and so of a service's spec.
 */
export function withLineFeeds(text: string): string {
  return text.includes("\n") ? text : text.replaceAll("\r", "\n");
}
