import { readFileSync } from "node:fs";
import { z } from "zod";
import { Cell, codeOf, type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import type { SuspendedRuns } from "../shutdown.ts";

const fileSchema = z.object({ version: z.literal(1), runs: z.array(z.string()) });

/** A failing disk must not hold up a shutdown, so errors are only logged. */
export function openSuspendedRunsFile(file: string, logger: Logger): SuspendedRuns {
  const warn = (error: unknown) =>
    logger.warn(
      { file, error: messageOf(error) },
      "cannot access the list of containers stopped for a shutdown, so their exit codes decide whether they restart; check the data directory's disk",
    );
  const current = new Cell<readonly string[]>([]);
  try {
    current.set(fileSchema.parse(JSON.parse(readFileSync(file, "utf8"))).runs);
  } catch (error) {
    if (codeOf(error) !== "ENOENT") warn(error);
  }
  return {
    get: () => current.get(),
    set: (runs) => {
      current.set(runs);
      try {
        writeFileAtomicSync(file, JSON.stringify({ version: 1, runs }));
      } catch (error) {
        warn(error);
      }
    },
  };
}
