import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns a program that runs `skein` with a wall clock of its own, and a function that sets how many
 * milliseconds that clock is ahead.
 */
export function withSteppedClock(directory: string, skein: string) {
  const offset = join(directory, "offset");
  const preload = join(directory, "clock.cjs");
  const program = join(directory, "skein");
  const setOffset = (aheadMs: number) => {
    writeFileSync(`${offset}.new`, String(aheadMs));
    renameSync(`${offset}.new`, offset);
  };
  setOffset(0);
  const readOffset = `Number(require("node:fs").readFileSync(${JSON.stringify(offset)}, "utf8"))`;
  writeFileSync(preload, `const { now } = Date; Date.now = () => now() + ${readOffset};`);
  const script = `#!/bin/sh\nNODE_OPTIONS=--require=${preload} exec ${skein} "$@"\n`;
  writeFileSync(program, script, { mode: 0o755 });
  return { program, setOffset };
}
