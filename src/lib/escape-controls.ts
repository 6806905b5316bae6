// Escapes control characters in untrusted text before it is printed to a terminal.

/** Control characters and bidirectional overrides. */
const controlCharacters = /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Replaces each control character with an escape such as `\u001b`, so that labels and container
 * output cannot move the cursor, hide lines or set the title. JSON and YAML use the same escapes,
 * so documents keep their meaning.
 */
export function escapeControls(text: string): string {
  return text.replace(
    controlCharacters,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** A colour code (SGR), or the CRLF with which a container's own terminal ends a line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern must match them.
const allowedSequences = /(\x1b\[[\d;:]*m|\r\n)/;

/**
 * Like {@link escapeControls}, but keeps colours. They are reset at the end, so they cannot hide
 * later output.
 */
export function escapeControlsExceptColours(text: string): string {
  const parts = text.split(allowedSequences);
  const escaped = parts
    .map((part, index) => (index % 2 === 0 ? escapeControls(part) : part))
    .join("");
  return escaped.includes("\x1b") ? escaped.replace(/\r?\n$|$/, "\x1b[0m$&") : escaped;
}
