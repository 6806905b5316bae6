import machineCode from "./assembly/machine-code.json" with { type: "json" };
import { buildExecutable } from "./static-executable.ts";

/**
 * Generates a container's launcher, which needs neither a shell nor a library in the image. In C:
 *
 *     for (char **item = each of argv + 1, and of environ)
 *       for (each pair of the table)
 *         if (strcmp(*item, pair.from) == 0) { *item = pair.to; break; }
 *     execvp(argv[1], argv + 1);
 *     write(2, message, 63);
 *     _exit(127);
 *
 * The code, from `assembly/launcher-*.s`, is followed by `message`, of 64 bytes, and `table`:
 * strings that end with an empty one.
 */

const message = `${"skein: the command is not an executable file in the container".padEnd(62)}\n`;

/** No text may contain NUL, and none of the keys may be empty. */
export function buildLauncher(
  architecture: string,
  replacements: ReadonlyMap<string, string>,
): Buffer | undefined {
  const strings = [message, ...[...replacements].flat(), ""];
  return buildExecutable(
    architecture,
    machineCode.launcher,
    strings.map((each) => `${each}\0`).join(""),
  );
}
