import { readFileSync } from "node:fs";
import { controlGroupOf, type KernelCounters } from "../control-group.ts";

export const kernelCounters: KernelCounters = {
  groupOf: (container) => controlGroupOf(container, read),
  oomKills: () => Number(/^oom_kill (\d+)$/m.exec(read("/proc/vmstat") ?? "")?.[1] ?? 0),
};

/** The kernel answers from memory, in less time than it takes to hand the question to a thread. */
function read(path: string): string | undefined {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return undefined; // The group goes with its container.
  }
}
