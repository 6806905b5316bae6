/** The ways in which a path is read: by the standard, and by applications that go beyond it. */

/** Without these a path means to everybody what it says, but for its case. */
const oddity = /[%;\\]|\/[./]/;

export function isPlain(path: string): boolean {
  return !oddity.test(path);
}

export function pathOf(target: string): string {
  const query = target.indexOf("?");
  return query < 0 ? target : target.slice(0, query);
}

/** Without `.` and `..` (RFC 3986, 5.2.4), and with no beginning that reads as a host's name. */
export function resolved(path: string): string {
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

/** The same for all ways to escape a path. Its segments stay as many. */
export function meaningOf(path: string): string {
  return path.replace(/%[\da-f]{2}/gi, (code) =>
    /%2[5f]/i.test(code) ? code.toUpperCase() : decoded(code),
  );
}

/**
 * What the most lenient application makes of a path, with a slash behind each segment: it decodes
 * twice, takes `\` for `/`, and minds neither case, blanks, empty segments nor `;parameters`.
 */
export function loosely(path: string): string {
  const segments = decoded(decoded(path))
    .toLowerCase()
    .split(/[/\\]/)
    .map((segment) => segment.replace(/[;?#\0].*/s, "").trim())
    .filter((segment) => segment !== "" && segment !== ".");
  return ["", ...segments, ""].join("/");
}

/** Parameters end at the next slash; programs differ in whether an escaped one counts. */
export function looseReadings(path: string): readonly string[] {
  return (path.includes(";") ? [path, path.replace(/;[^/]*/g, "")] : [path]).map(loosely);
}

/** A character for each octet. */
function decoded(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/** By whole segments. */
export function isPrefix(prefix: string, path: string): boolean {
  if (!path.startsWith(prefix)) return false;
  return prefix.endsWith("/") || path.length === prefix.length || path[prefix.length] === "/";
}

export function withoutLastSlash(path: string): string {
  return path.endsWith("/") ? path.slice(0, -1) : path;
}

/** A target that begins with `prefix`, with a path or URL in the place of that. */
export function rebased(target: string, prefix: string, base: string): string {
  const rest = target.slice(withoutLastSlash(prefix).length);
  if (!rest.startsWith("/")) return base + rest;
  // Two slashes in front would name another host.
  return withoutLastSlash(base) + rest.replace(/^\/+/, "/");
}
