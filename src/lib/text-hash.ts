// Hashes for names and ids that every node must derive alike. They are not cryptographic.

/** Computes FNV-1a, then applies the MurmurHash3 finalizer to mix the weak low bits. */
export function hash32(text: string, seed = 0x811c9dc5): number {
  let hash = seed;
  for (let i = 0; i < text.length; i += 1) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Returns `length` hex digits. */
export function hashText(text: string, length: number): string {
  let digits = "";
  while (digits.length < length) digits += hash32(`${digits}${text}`).toString(16).padStart(8, "0");
  return digits.slice(0, length);
}

/** Returns a UUID of version 8, the version for custom schemes. */
export function deriveUuid(text: string): string {
  return hashText(text, 30).replace(/^(.{8})(.{4})(.{3})(.{3})/, "$1-$2-8$3-8$4-");
}
