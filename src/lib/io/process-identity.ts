import { readFileSync } from "node:fs";

/**
 * Identifies a process by pid, start time and boot id, as pids are reused. Undefined if it has
 * exited.
 */
export function readProcessIdentity(pid: number | undefined): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const boot = readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
    return fields[0] === "Z" ? undefined : `${pid} ${fields[19]} ${boot}`;
  } catch {
    return undefined;
  }
}

/** Returns the pid of the identified process, if it is still running. */
export function findRunningPid(identity: string | undefined): number | undefined {
  if (identity === undefined) return undefined;
  const pid = Number.parseInt(identity, 10);
  return readProcessIdentity(pid) === identity ? pid : undefined;
}
