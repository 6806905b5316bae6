// Text search in container logs.

/** Maximum length of the search text. */
export const maxMatchLength = 256;

/**
 * Creates a case-insensitive substring matcher. Patterns are not supported, so a search never costs
 * more than reading the log.
 */
export function lineMatcher(match: string): (text: string) => boolean {
  // Use upper case, because the lower case of a Greek sigma depends on the next character.
  const needle = match.toUpperCase();
  return (text) => text.toUpperCase().includes(needle);
}
