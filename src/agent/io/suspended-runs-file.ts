import { z } from "zod";
import { type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import { tryReadJson } from "../../lib/io/read-file.ts";
import type { SuspendedRuns } from "../shutdown.ts";

const fileSchema = z.object({ version: z.literal(1), runs: z.array(z.string()) });

/** A failing disk must not hold up a shutdown, so errors are only logged. */
export function openSuspendedRunsFile(file: string, logger: Logger): SuspendedRuns {
  const warn = (error: unknown) =>
    logger.warn(
      { file, error: messageOf(error) },
      "cannot access the list of containers stopped for a shutdown, so their exit codes decide whether they restart; check the data directory's disk",
    );
  let current: readonly string[] = tryReadJson(file, fileSchema, warn)?.runs ?? [];
  return {
    get: () => current,
    set: (runs) => {
      current = runs;
      try {
        writeFileAtomicSync(file, JSON.stringify({ version: 1, runs }));
      } catch (error) {
        warn(error);
      }
    },
  };
}
