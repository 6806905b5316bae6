import { writeSync } from "node:fs";

/**
 * A log destination that drops the lines it cannot write, as on a full disk. Logging must never
 * block or crash the process.
 */
export function logDestination(descriptor: number): { write(line: string): void } {
  return {
    write: (line) => {
      try {
        writeSync(descriptor, line);
      } catch {
        // There is nowhere to report this.
      }
    },
  };
}
