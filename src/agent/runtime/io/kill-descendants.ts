// Ends the processes that a command has started, so that none of them becomes an orphan.

import { readFile } from "node:fs/promises";
import { type Abortable, type Clock, ignoreCodes } from "../../../lib/index.ts";

/** A script may start new processes for ever. */
const maxRounds = 10;
const roundMs = 10;

/**
 * Kills the innermost first, which lets its own parent reap each. PostgreSQL, as a container's first
 * process, adopts orphans, and takes the death of one for a crash of the server.
 */
export async function killDescendants(clock: Clock, pid: number, options: Abortable) {
  for (let round = 0; round < maxRounds; round += 1) {
    const leaves = (await listLeaves(pid)).filter((leaf) => leaf !== pid);
    if (leaves.length === 0) return;
    for (const leaf of leaves) {
      try {
        process.kill(leaf, "SIGKILL");
      } catch (error) {
        ignoreCodes("ESRCH")(error);
      }
    }
    await clock.sleep(roundMs, options);
  }
}

async function listLeaves(pid: number): Promise<readonly number[]> {
  const path = `/proc/${pid}/task/${pid}/children`;
  const text = await readFile(path, "utf8").catch(ignoreCodes("ENOENT", "ESRCH"));
  const children = text?.match(/\d+/g)?.map(Number) ?? [];
  return children.length === 0 ? [pid] : (await Promise.all(children.map(listLeaves))).flat();
}
