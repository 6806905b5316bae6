import { readFileSync } from "node:fs";
import { z } from "zod";
import { codeOf, type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import type { Notes } from "../notes.ts";

const fileSchema = z.object({ version: z.literal(1), notes: z.record(z.string(), z.number()) });

/**
 * Notes in a small file. It is not flushed: what ends the machine ends the containers too. Where
 * it cannot be written they are known for as long as this daemon runs.
 */
export function openNoteFile(file: string, logger: Logger): Notes {
  const notes = new Map(read(file, logger));
  const save = () => {
    try {
      const text = JSON.stringify({ version: 1, notes: Object.fromEntries(notes) });
      writeFileAtomicSync(file, text, { isVolatile: true });
    } catch (error) {
      logger.warn({ file, reason: messageOf(error) }, "notes on containers cannot be written");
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
      logger.warn({ file, reason: messageOf(error) }, "notes on containers cannot be read");
    return [];
  }
}
