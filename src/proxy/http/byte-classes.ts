/**
 * Byte lookup tables for the grammar of RFC 9110 and 9112 (1 means allowed), and byte comparisons.
 */

const alphanumeric = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/** Method and field names. */
export const isToken = characterTable(`!#$%&'*+-.^_\`|~${alphanumeric}`);

/** Host and port, IPv6 literals and percent-encoding included. */
export const isHostText = characterTable(`-._~!$&'()*+,;=:[]%${alphanumeric}`);

/** Field values: visible ASCII, space, tab and opaque bytes above 127. */
export const isFieldText = rangeTable((byte) => byte === 9 || (byte >= 32 && byte !== 127));

/** Request targets: visible ASCII except `#`, since fragments are never sent. */
export const isTargetText = rangeTable((byte) => byte > 32 && byte < 127 && byte !== 35);

function characterTable(allowed: string): Uint8Array {
  return rangeTable((byte) => byte > 0 && allowed.includes(String.fromCharCode(byte)));
}

function rangeTable(isAllowed: (byte: number) => boolean): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => (isAllowed(byte) ? 1 : 0));
}

/** Returns the offset of the first byte that is not allowed, or `end`. */
export function endOfRun(
  allowed: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  let position = start;
  while (position < end && allowed[bytes[position] ?? 0] === 1) position += 1;
  return position;
}

export function asciiBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

export function equalsAt(bytes: Uint8Array, start: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i += 1) if (bytes[start + i] !== expected[i]) return false;
  return true;
}

/** Compares the bytes at `start` with lower-case `expected`. They must have been validated. */
export function equalsIgnoringCase(
  bytes: Uint8Array,
  start: number,
  expected: Uint8Array,
): boolean {
  for (let i = 0; i < expected.length; i += 1) {
    // Setting bit 5 lower-cases a letter, and leaves digits and the hyphen unchanged.
    if (((bytes[start + i] ?? 0) | 0x20) !== expected[i]) return false;
  }
  return true;
}

const hyphen = 45;

/** Folds field name bytes as CGI and its successors do: one case and one separator. */
const folded = Uint8Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  return /[a-z\d]/i.test(character) ? character.toLowerCase().charCodeAt(0) : hyphen;
});

/** Whether the name at `start` equals `expected` after folding. */
export function equalsFolded(bytes: Uint8Array, start: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i += 1) {
    if (folded[bytes[start + i] ?? 0] !== expected[i]) return false;
  }
  return true;
}
