/** Normalizes URL paths, both by the standard and as lenient applications do. */

/** A path without these patterns is unambiguous, except for case. */
const ambiguity = /[%;\\]|\/[./]/;

export function isPlainPath(path: string): boolean {
  return !ambiguity.test(path);
}

export function stripQuery(target: string): string {
  const query = target.indexOf("?");
  return query < 0 ? target : target.slice(0, query);
}

/** Removes `.` and `..` (RFC 3986 §5.2.4), and leading slashes that would read as a host name. */
export function removeDotSegments(path: string): string {
  const kept: string[] = [];
  let endsInDots = false;
  for (const segment of path.replaceAll("\\", "%5C").split("/")) {
    const dots = segment.replace(/%2e/gi, ".");
    endsInDots = dots === "." || dots === "..";
    if (dots === "..") kept.pop();
    if (!endsInDots) kept.push(segment);
  }
  return `/${kept.join("/")}${endsInDots ? "/" : ""}`.replace(/^\/+/, "/");
}

/** Decodes the characters that never need an escape (RFC 3986 §6.2.2.2). */
export function decodeUnreserved(text: string): string {
  return text.replace(/%[\da-f]{2}/gi, (code) => {
    const character = percentDecode(code);
    return /[\w.~-]/.test(character) ? character : code;
  });
}

/** Canonicalizes percent-encoding without changing the number of segments. */
export function canonicalizeEscapes(path: string): string {
  return path.replace(/%[\da-f]{2}/gi, (code) =>
    /%2[5f]/i.test(code) ? code.toUpperCase() : percentDecode(code),
  );
}

/**
 * Normalizes a path as the most lenient application would: decodes twice, treats `\` as `/`, and
 * ignores case, whitespace, empty segments and `;parameters`. Every segment ends with a slash.
 */
export function normalizeLeniently(path: string): string {
  const segments = percentDecode(percentDecode(path))
    .toLowerCase()
    .split(/[/\\]/)
    .map((segment) => segment.replace(/[;?#\0].*/s, "").trim())
    .filter((segment) => segment !== "" && segment !== ".");
  return ["", ...segments, ""].join("/");
}

/** Lists the lenient forms. Programs differ on whether an encoded slash ends a `;parameter`. */
export function listLenientForms(path: string): readonly string[] {
  return (path.includes(";") ? [path, path.replace(/;[^/]*/g, "")] : [path]).map(
    normalizeLeniently,
  );
}

/** Percent-decodes to one character per byte. */
function percentDecode(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/** Compares whole segments. */
export function isPathPrefix(prefix: string, path: string): boolean {
  if (!path.startsWith(prefix)) return false;
  return prefix.endsWith("/") || path.length === prefix.length || path[prefix.length] === "/";
}

export function stripTrailingSlash(path: string): string {
  return path.endsWith("/") ? path.slice(0, -1) : path;
}

/** Replaces the `prefix` of a target with `base`, which is a path or a URL. */
export function replacePathPrefix(target: string, prefix: string, base: string): string {
  const rest = target.slice(stripTrailingSlash(prefix).length);
  if (!rest.startsWith("/")) return base + rest;
  // Two leading slashes would name another host.
  return stripTrailingSlash(base) + rest.replace(/^\/+/, "/");
}
