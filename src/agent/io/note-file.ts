import { readFileSync } from "node:fs";
import { z } from "zod";
import { codeOf, type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import type { Notes } from "../notes.ts";

const fileSchema = z.object({ version: z.literal(1), notes: z.record(z.string(), z.number()) });

/**
 * Stores run counters in a small JSON file, without fsync: a host crash ends the runs anyway. If
 * writing fails, the counters are still kept in memory.
 */
export function openNoteFile(file: string, logger: Logger): Notes {
  const notes = new Map(read(file, logger));
  const save = () => {
    try {
      const text = JSON.stringify({ version: 1, notes: Object.fromEntries(notes) });
      writeFileAtomicSync(file, text, { isVolatile: true });
    } catch (error) {
      logger.warn({ file, reason: messageOf(error) }, "cannot write container run counters");
    }
  };
  return {
    get: (life) => notes.get(life),
    keys: () => notes.keys(),
    set: (life, value) => {
      notes.set(life, value);
      save();
    },
    delete: (life) => {
      if (notes.delete(life)) save();
    },
  };
}

function read(file: string, logger: Logger): readonly [string, number][] {
  try {
    return Object.entries(fileSchema.parse(JSON.parse(readFileSync(file, "utf8"))).notes);
  } catch (error) {
    if (codeOf(error) !== "ENOENT")
      logger.warn({ file, reason: messageOf(error) }, "cannot read container run counters");
    return [];
  }
}
