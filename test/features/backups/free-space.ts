import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import type { Test } from "tap";

/** Every disk reports this much free space until the test ends. */
export function limitFreeSpace(t: Test, freeBytes: number) {
  const disk = { freeBytes };
  const { statfs } = fs;
  const replace = (value: unknown) => {
    Object.assign(fs, { statfs: value });
    syncBuiltinESMExports();
  };
  replace(async (path: string) => {
    const real = await statfs(path);
    return { ...real, bavail: disk.freeBytes / real.bsize };
  });
  t.teardown(() => replace(statfs));
  return disk;
}
