// Tasks that only sleep, so that all CPU time is the cluster's own.

import { readdirSync, readFileSync } from "node:fs";

/** A Compose service. Its `seconds` tell its processes from those of another revision. */
export function createSleepers(replicas: number, seconds: number) {
  const updates = { parallelism: Math.ceil(replicas / 4), monitor: "0s" };
  const deploy = { replicas, update_config: updates };
  return { sleeper: { image: "sleep", command: [String(seconds)], deploy } };
}

/** Returns the process ids of one revision, also those on nodes that are cut off. */
export function listSleepers(seconds: number): readonly string[] {
  const isSleeper = (pid: string) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")[1] === String(seconds);
    } catch {
      // The process has exited.
      return false;
    }
  };
  return readdirSync("/proc").filter((entry) => /^\d+$/.test(entry) && isSleeper(entry));
}
