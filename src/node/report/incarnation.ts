import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";

/** Persists this node's gossip incarnation across restarts, since peers ignore a lower one. */
export function createIncarnationStore(directory: string): {
  load(): number;
  save(value: number): void;
} {
  const file = join(directory, "incarnation");
  return {
    load: () => {
      if (!existsSync(file)) return 0;
      const value = Number(readFileSync(file, "utf8"));
      return Number.isSafeInteger(value) && value >= 0 ? value : 0;
    },
    save: (value) => writeFileAtomicSync(file, String(value)),
  };
}
