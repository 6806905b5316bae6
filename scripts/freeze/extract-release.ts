import { execFileSync } from "node:child_process";
import { root } from "../run.ts";

/** Writes the sources and the package files of a commit into a directory. */
export function extractRelease(commit: string, directory: string): void {
  const paths = ["src", "package.json", "package-lock.json"];
  const archive = execFileSync("git", ["archive", commit, ...paths], {
    cwd: root,
    maxBuffer: 256 << 20,
  });
  execFileSync("tar", ["-x", "-C", directory], { input: archive });
}
