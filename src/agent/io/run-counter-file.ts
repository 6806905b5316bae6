import { z } from "zod";
import { type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import { tryReadJson } from "../../lib/io/read-file.ts";
import type { RunCounters } from "../run-counters.ts";

const fileSchema = z.object({ version: z.literal(1), notes: z.record(z.string(), z.number()) });

/**
 * Stores run counters in a small JSON file, without fsync: a host crash ends the runs anyway. If
 * writing fails, the counters are still kept in memory.
 */
export function openRunCounterFile(file: string, logger: Logger): RunCounters {
  const stored = tryReadJson(file, fileSchema, (error) =>
    logger.warn(
      { file, reason: messageOf(error) },
      "cannot read container run counters, starting without them; no action is needed",
    ),
  );
  const counters = new Map(Object.entries(stored?.notes ?? {}));
  const save = () => {
    try {
      const text = JSON.stringify({ version: 1, notes: Object.fromEntries(counters) });
      writeFileAtomicSync(file, text, { isVolatile: true });
    } catch (error) {
      logger.warn(
        { file, reason: messageOf(error) },
        "cannot write container run counters, keeping them in memory; check the data directory's disk space and permissions",
      );
    }
  };
  return {
    get: (runKey) => counters.get(runKey),
    keys: () => counters.keys(),
    set: (runKey, value) => {
      counters.set(runKey, value);
      save();
    },
    delete: (runKey) => {
      if (counters.delete(runKey)) save();
    },
  };
}
