// Resolves the destination of `skein cp` by the rules of `docker cp`.

import { posix } from "node:path";
import { CliError } from "../../session/cli-error.ts";

/** The source or destination of a copy. */
export type CopyEndpoint = {
  /** The path as typed. */
  readonly text: string;
  /** The absolute path, with links resolved if they are to be followed. */
  readonly path: string;
  /** Undefined if the path does not exist. */
  readonly kind: "file" | "folder" | "link" | "other" | undefined;
};

/** An existing folder and the name to create in it. `.` copies only the source's contents. */
export type CopyDestination = { readonly folder: string; readonly name: string };

/** Follows `docker cp`, which follows `cp -a`. `from.name` is the source's name as typed. */
export function resolveCopyDestination(
  from: CopyEndpoint & { readonly name: string },
  to: CopyEndpoint,
): CopyDestination {
  const isFolder = from.kind === "folder";
  if (to.kind === "folder") return { folder: to.path, name: from.name };
  if (to.kind === "other") {
    throw new CliError("usage", `${to.text} is neither a file nor a folder. For a stream, write -`);
  }
  if (to.kind !== undefined && (isFolder || namesFolder(to.text))) {
    const reason = isFolder ? `cannot be replaced by the folder ${from.text}` : "not a folder";
    throw new CliError(
      "conflict",
      `${to.text} is a file, and ${reason}. Choose another destination.`,
    );
  }
  if (!isFolder && namesFolder(to.text)) {
    throw new CliError(
      "not_found",
      `There is no folder ${to.text}. Create it first, or name a file.`,
    );
  }
  return { folder: posix.dirname(to.path), name: posix.basename(to.path) };
}

/** Whether the path must be a folder, like `a/` and `a/.`. A link at such a path is followed. */
export function namesFolder(text: string): boolean {
  return /(?:^|[/:])\.{1,2}$|\/$/.test(text);
}

/** Returns the name that a copy of the path gets, or `.` for `a/.`, which means its contents. */
export function copyBasename(path: string): string {
  const name = posix.basename(path);
  return name === "" || name === ".." ? "." : name;
}
