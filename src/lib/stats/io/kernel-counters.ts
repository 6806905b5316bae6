// Binds the cgroup and /proc readers to the real filesystem.

import { readdirSync } from "node:fs";
import { tryReadFile as read } from "../../io/read-file.ts";
import { findCgroup, type KernelCounters } from "../cgroup.ts";
import {
  measureProcessTree,
  type NetworkBytes,
  readHostNetworkBytes,
  readNetworkBytes,
} from "../processes.ts";
import type { TaskCounters } from "../task-meter.ts";

type HostCounters = { readHostNetworkBytes(): NetworkBytes | undefined };

/**
 * Reads are synchronous, because the kernel responds from memory faster than a thread pool handoff.
 * They may fail, since a cgroup is removed with its container.
 */
export const kernelCounters: KernelCounters & TaskCounters & HostCounters = {
  findCgroup: (container) => findCgroup(container, read),
  oomKills: () => Number(/^oom_kill (\d+)$/m.exec(read("/proc/vmstat") ?? "")?.[1] ?? 0),
  measureProcessTree: (pid) => measureProcessTree(pid, { read, list }),
  readNetworkBytes: (pid) => readNetworkBytes(pid, read),
  readHostNetworkBytes: () => readHostNetworkBytes(read),
};

function list(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
