// Reads the usage of process trees and network interfaces from /proc.

import type { Consumer, Read } from "./control-group.ts";

/** USER_HZ is 100 on every architecture that Node supports. */
const msPerTick = 10;
/** Bounds the cost of measuring a task that keeps forking. */
const maxProcesses = 1_000;

export type Transferred = { readonly receivedBytes: number; readonly sentBytes: number };

/** Measures a process and its descendants, for a task without its own cgroup. */
export function familyOf(
  first: number,
  { read, list }: { readonly read: Read; readonly list: (folder: string) => readonly string[] },
): Consumer {
  return {
    consumption: () => {
      const family = new Set([String(first)]);
      let cpuMs: number | undefined;
      let memoryBytes = 0;
      for (const pid of family.values().take(maxProcesses)) {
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
          for (const child of children ?? []) family.add(child);
        }
      }
      return cpuMs === undefined ? undefined : { cpuMs, memoryBytes, throttledMs: undefined };
    },
  };
}

/** Sums a container's traffic over all interfaces except loopback. */
export function transferredBy(pid: number, read: Read): Transferred | undefined {
  return sumOfInterfaces(read(`/proc/${pid}/net/dev`), /^(?!lo$)/);
}

/** Sums only physical interfaces. Bridges, bonds, VLANs and tunnels would count traffic twice. */
export function transferredByMachine(read: Read): Transferred | undefined {
  return sumOfInterfaces(read("/proc/self/net/dev"), /^(?:en|eth|wl|ww|ib)[^.]*$/);
}

function sumOfInterfaces(table: string | undefined, counted: RegExp): Transferred | undefined {
  let sum: Transferred | undefined;
  for (const [, name = "", received, sent] of (table ?? "").matchAll(
    /^ *(\S+): *(\d+)(?: +\d+){7} +(\d+)/gm,
  )) {
    if (!counted.test(name)) continue;
    sum = {
      receivedBytes: (sum?.receivedBytes ?? 0) + Number(received),
      sentBytes: (sum?.sentBytes ?? 0) + Number(sent),
    };
  }
  return sum;
}
