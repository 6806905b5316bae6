import { readFile } from "node:fs/promises";
import { codeOf } from "../index.ts";

/** The kernel's random ID of the current boot. Empty on a system other than Linux. */
export async function readBootId(): Promise<string> {
  try {
    return (await readFile("/proc/sys/kernel/random/boot_id", "utf8")).trim();
  } catch (error) {
    if (codeOf(error) === "ENOENT") return "";
    throw error;
  }
}
