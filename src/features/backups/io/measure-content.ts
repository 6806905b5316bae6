// Measures data before its backup, since restic 0.14 stores no size with a snapshot.

import type { Abortable } from "../../../lib/index.ts";
import { runProgram } from "../../../lib/io/run-program.ts";

/** Files may vanish meanwhile, and restic reports those that are unreadable. */
const sumSizes = `find "$0" ! -type d ! -type s -exec stat -c '%s %b %B %i' {} + 2>/dev/null |
  awk '{ bytes += $1 } !seen[$4]++ { used += $2 * $3 } END { printf "%.0f %.0f %.0f", NR, bytes, used }'`;

/** `path` is absolute. Data that has only directories and sockets is empty. */
export async function measureContent(path: string, { signal }: Abortable) {
  const sums = await runProgram(["sh", "-c", sumSizes, path], { signal });
  const [files, bytes = 0, diskBytes = 0] = sums.split(" ").map(Number);
  return { isEmpty: files === 0, bytes, diskBytes };
}
