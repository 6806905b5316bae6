/** The longest text that logs are searched for. */
export const maxMatchLength = 256;

/**
 * Whether a line holds this text, whatever the case of its letters. It is no pattern, so that no
 * search takes longer than reading the log does.
 */
export function lineMatcher(match: string): (text: string) => boolean {
  // Not to lower case: there a Greek sigma depends on what follows it.
  const sought = match.toUpperCase();
  return (text) => text.toUpperCase().includes(sought);
}
