// Reads the usage of process trees and network interfaces from /proc.

import type { ReadTextFile, UsageSource } from "./cgroup.ts";

/** USER_HZ is 100 on every architecture that Node supports. */
const msPerTick = 10;
/** Bounds the cost of measuring a task that keeps forking. */
const maxProcesses = 1_000;

export type NetworkBytes = { readonly receivedBytes: number; readonly sentBytes: number };

/** Measures a process and its descendants, for a task without its own cgroup. */
export function measureProcessTree(
  rootPid: number,
  {
    read,
    list,
  }: { readonly read: ReadTextFile; readonly list: (folder: string) => readonly string[] },
): UsageSource {
  return {
    consumption: () => {
      const tree = new Set([String(rootPid)]);
      let cpuMs: number | undefined;
      let memoryBytes = 0;
      for (const pid of tree.values().take(maxProcesses)) {
        const stat = read(`/proc/${pid}/stat`);
        if (stat === undefined) continue;
        // The name can contain anything. After it are the times of the process and of its reaped
        // children.
        const ticks = stat
          .slice(stat.lastIndexOf(")") + 2)
          .split(" ", 15)
          .slice(11);
        cpuMs = ticks.reduce((sum, each) => sum + Number(each) * msPerTick, cpuMs ?? 0);
        const resident = /^VmRSS:\s+(\d+) kB$/m.exec(read(`/proc/${pid}/status`) ?? "");
        memoryBytes += Number(resident?.[1] ?? 0) * 1024;
        for (const thread of list(`/proc/${pid}/task`)) {
          const children = read(`/proc/${pid}/task/${thread}/children`)?.match(/\d+/g);
          for (const child of children ?? []) tree.add(child);
        }
      }
      return cpuMs === undefined ? undefined : { cpuMs, memoryBytes, throttledMs: undefined };
    },
  };
}

/** Sums a container's traffic over all interfaces except loopback. */
export function readNetworkBytes(pid: number, read: ReadTextFile): NetworkBytes | undefined {
  return sumInterfaces(read(`/proc/${pid}/net/dev`), /^(?!lo$)/);
}

/** Sums only physical interfaces. Bridges, bonds, VLANs and tunnels would count traffic twice. */
export function readHostNetworkBytes(read: ReadTextFile): NetworkBytes | undefined {
  return sumInterfaces(read("/proc/self/net/dev"), /^(?:en|eth|wl|ww|ib)[^.]*$/);
}

function sumInterfaces(table: string | undefined, included: RegExp): NetworkBytes | undefined {
  let sum: NetworkBytes | undefined;
  for (const [, name = "", received, sent] of (table ?? "").matchAll(
    /^ *(\S+): *(\d+)(?: +\d+){7} +(\d+)/gm,
  )) {
    if (!included.test(name)) continue;
    sum = {
      receivedBytes: (sum?.receivedBytes ?? 0) + Number(received),
      sentBytes: (sum?.sentBytes ?? 0) + Number(sent),
    };
  }
  return sum;
}
