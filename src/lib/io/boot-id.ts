import { readFile } from "node:fs/promises";
import { ignoreCodes } from "../index.ts";

/** The kernel's random ID of the current boot. Empty on a system other than Linux. */
export async function readBootId(): Promise<string> {
  const id = await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(ignoreCodes("ENOENT"));
  return id?.trim() ?? "";
}
