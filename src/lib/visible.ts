// Escapes control characters in untrusted text before it is printed to a terminal.

/** Control characters and bidirectional overrides. */
const steering = /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Replaces each control character with an escape such as `\u001b`, so that labels and container
 * output cannot move the cursor, hide lines or set the title. JSON and YAML use the same escapes,
 * so documents keep their meaning.
 */
export function visible(text: string): string {
  return text.replace(steering, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** A colour code (SGR), or the CRLF with which a container's own terminal ends a line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern must match them.
const harmless = /(\x1b\[[\d;:]*m|\r\n)/;

/**
 * Like {@link escapeControls}, but keeps colours. They are reset at the end, so they cannot hide
 * later output.
 */
export function visibleWithColours(text: string): string {
  const parts = text.split(harmless);
  const shown = parts.map((part, index) => (index % 2 === 0 ? visible(part) : part)).join("");
  return shown.includes("\x1b") ? shown.replace(/\r?\n$|$/, "\x1b[0m$&") : shown;
}
