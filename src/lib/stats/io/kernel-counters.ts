// Binds the cgroup and /proc readers to the real filesystem.

import { readdirSync, readFileSync } from "node:fs";
import { findCgroup, type KernelCounters } from "../cgroup.ts";
import {
  measureProcessTree,
  type NetworkBytes,
  readHostNetworkBytes,
  readNetworkBytes,
} from "../processes.ts";
import type { TaskCounters } from "../task-meter.ts";

type HostCounters = { readHostNetworkBytes(): NetworkBytes | undefined };

export const kernelCounters: KernelCounters & TaskCounters & HostCounters = {
  findCgroup: (container) => findCgroup(container, read),
  oomKills: () => Number(/^oom_kill (\d+)$/m.exec(read("/proc/vmstat") ?? "")?.[1] ?? 0),
  measureProcessTree: (pid) => measureProcessTree(pid, { read, list }),
  readNetworkBytes: (pid) => readNetworkBytes(pid, read),
  readHostNetworkBytes: () => readHostNetworkBytes(read),
};

/** Synchronous, because the kernel responds from memory faster than a thread pool handoff. */
function read(path: string): string | undefined {
  try {
    // With any other encoding, Node allocates 64 KiB for a file that reports no size.
    return readFileSync(path, "utf8");
  } catch {
    return undefined; // A cgroup is removed with its container.
  }
}

function list(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
