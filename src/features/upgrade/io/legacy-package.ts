// Lets a package that predates `skein upgrade` launch an upgraded version.

import { existsSync, linkSync } from "node:fs";
import { join } from "node:path";
import { shellQuote } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { programPath, readPackageManifest } from "./package.ts";

/** Returns the script that runs exactly the package in `root`, bypassing an installed launcher. */
export function originalProgramPath(root: string): string {
  return readPackageManifest(root).skein === undefined
    ? join(root, "bin", "skein.installed")
    : programPath(root);
}

/**
 * A legacy package always starts itself, whichever version is selected. This replaces its
 * `bin/skein` with a script that starts the daemon through `launcher`.
 */
export function installLauncher(
  root: string,
  { launcher, directory }: { readonly launcher: readonly string[]; readonly directory: string },
): void {
  const [program, original] = [programPath(root), originalProgramPath(root)];
  if (program === original) return;
  if (!existsSync(original)) linkSync(program, original);
  const script = `#!/bin/sh
# Written by skein upgrade to run the upgraded version. The original script is skein.installed.
[ "\${1-}" = daemon ] && exec ${launcher.map(shellQuote).join(" ")} "$@"
versions=${shellQuote(directory)}
if [ -O "\${versions%/*}" ] && [ -O "$versions" ] && [ -O "$versions/command" ] &&
  read -r name _ <"$versions/command" && [ -O "$versions/$name" ] &&
  skein_open=$(find -H "\${versions%/*}" "$versions" "$versions/command" "$versions/$name" \\
    -prune \\( -perm -020 -o -perm -002 \\) 2>/dev/null) && [ -z "$skein_open" ]; then
  export SKEIN_INSTALLED=${shellQuote(root)}
  exec "$versions/$name/bin/skein" "$@"
fi
exec ${shellQuote(original)} "$@"
`;
  writeFileAtomicSync(program, script, { mode: 0o755, isShared: true });
}
