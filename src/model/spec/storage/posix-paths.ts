/** `a/b` for `a/b/c.yaml`; empty for a file beside the manifest. */
export function directoryOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("/"), path.startsWith("/") ? 1 : 0));
}

/** `path` as seen from where `directory` is seen from, without `.` and, where possible, `..`. */
export function joinPath(directory: string, path: string): string {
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

/** The one spelling of a mount's source that is not absolute: `.`, `./a`, `../a` or `~/a`. */
export function localPath(directory: string, path: string): string {
  if (path.startsWith("~")) return `~/${joinPath(".", `.${path.slice(1)}`)}`.replace(/\/$/, "");
  const joined = joinPath(directory || ".", path);
  return /^(?:\/|\.\.(?:\/|$))/.test(joined) ? joined : `./${joined}`.replace(/\/$/, "");
}
