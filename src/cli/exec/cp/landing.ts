import { posix } from "node:path";
import { CliError } from "../../session/cli-error.ts";

/** One end of a copy. */
export type End = {
  /** As it was typed. */
  readonly text: string;
  /** Absolute, with the links that count followed. */
  readonly path: string;
  /** Undefined: nothing lies there. */
  readonly kind: "file" | "folder" | "link" | "other" | undefined;
};

/** Where a copy comes to lie: in a folder that is there, under a name or (`.`) as what it holds. */
export type Landing = { readonly folder: string; readonly name: string };

/** The rules of `docker cp`, which are those of `cp -a`. `name` is that of the source as it was typed. */
export function landingOf(from: End & { readonly name: string }, to: End): Landing {
  const isFolder = from.kind === "folder";
  if (to.kind === "folder") return { folder: to.path, name: from.name };
  if (to.kind === "other") {
    throw new CliError("usage", `${to.text} is neither a file nor a folder. For a stream, write -`);
  }
  if (to.kind !== undefined && (isFolder || namesFolder(to.text))) {
    const why = isFolder ? `the folder ${from.text} cannot take its place` : "no folder";
    throw new CliError("conflict", `${to.text} is a file, and ${why}.`);
  }
  if (!isFolder && namesFolder(to.text)) {
    throw new CliError(
      "not_found",
      `There is no folder ${to.text}. Make it first, or name a file.`,
    );
  }
  return { folder: posix.dirname(to.path), name: posix.basename(to.path) };
}

/** As `a/` and `a/.` do: a link there is followed. */
export function namesFolder(text: string): boolean {
  return /(?:^|[/:])\.{1,2}$|\/$/.test(text);
}

/** What a copy of this path is called in a folder: `.` for `a/.`, whose contents are meant. */
export function nameOf(path: string): string {
  const name = posix.basename(path);
  return name === "" || name === ".." ? "." : name;
}
