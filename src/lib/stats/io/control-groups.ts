import { readdirSync, readFileSync } from "node:fs";
import { controlGroupOf, type KernelCounters } from "../control-group.ts";
import { familyOf, type Transferred, transferredBy, transferredByMachine } from "../processes.ts";
import type { TaskCounters } from "../task-meter.ts";

type MachineCounters = { transferredByMachine(): Transferred | undefined };

export const kernelCounters: KernelCounters & TaskCounters & MachineCounters = {
  groupOf: (container) => controlGroupOf(container, read),
  oomKills: () => Number(/^oom_kill (\d+)$/m.exec(read("/proc/vmstat") ?? "")?.[1] ?? 0),
  familyOf: (pid) => familyOf(pid, { read, list }),
  transferredBy: (pid) => transferredBy(pid, read),
  transferredByMachine: () => transferredByMachine(read),
};

/** The kernel answers from memory, in less time than it takes to hand the question to a thread. */
function read(path: string): string | undefined {
  try {
    // With any other encoding Node takes a buffer of 64 KiB for a file that does not tell its size.
    return readFileSync(path, "utf8");
  } catch {
    return undefined; // The group goes with its container.
  }
}

function list(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
