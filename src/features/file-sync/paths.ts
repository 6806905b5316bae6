/**
 * Helpers for relative paths in a synced volume. They have no leading or trailing `/`; the root is
 * "".
 */

export function joinSubpath(directory: string, path: string): string {
  return directory === "" || path === "" ? directory + path : `${directory}/${path}`;
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns the parent directories, outermost first. */
export function ancestorsOf(path: string): readonly string[] {
  return path === "" ? [] : [...ancestorsOf(parentOf(path)), parentOf(path)];
}

/** Returns `path` relative to `directory`, or undefined if it is outside. */
export function relativeWithin(directory: string, path: string): string | undefined {
  if (directory === "") return path;
  return `${path}/`.startsWith(`${directory}/`) ? path.slice(directory.length + 1) : undefined;
}

/** Whether a path cannot escape its root: it has no NUL and no empty, `.` or `..` segment. */
export function isInnerPath(path: string): boolean {
  return path === "" || path.split("/").every((name) => !/^\.{0,2}$|\0/.test(name));
}

/** Whether a normalized path is `directory` or inside it. `../..` is not inside `..`. */
export function isWithin(directory: string, path: string): boolean {
  return relativeWithin(directory, path)?.split("/").includes("..") === false;
}
