// POSIX path helpers for the paths in a manifest.

/** Returns `a/b` for `a/b/c.yaml`, and an empty string for a file beside the manifest. */
export function directoryOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("/"), path.startsWith("/") ? 1 : 0));
}

/** Resolves `path` against `directory`, removing `.` and, where possible, `..`. */
export function joinPosixPath(directory: string, path: string): string {
  if (directory === "" || /^[/~]/.test(path)) return path;
  const parts: string[] = [];
  for (const part of `${directory}/${path}`.split("/")) {
    if (part === "..") {
      if (parts.length > 0 && parts.at(-1) !== "..") parts.pop();
      else parts.push(part);
    } else if (part !== "." && part !== "") parts.push(part);
  }
  return `${directory.startsWith("/") ? "/" : ""}${parts.join("/")}`;
}

/** Normalizes a relative mount source to `.`, `./a`, `../a` or `~/a`. */
export function normalizeLocalPath(directory: string, path: string): string {
  if (path.startsWith("~"))
    return `~/${joinPosixPath(".", `.${path.slice(1)}`)}`.replace(/\/$/, "");
  const joined = joinPosixPath(directory || ".", path);
  return /^(?:\/|\.\.(?:\/|$))/.test(joined) ? joined : `./${joined}`.replace(/\/$/, "");
}
