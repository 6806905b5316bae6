// Reads a container's CPU, memory and OOM counters from cgroup v1 or v2.

/** A source of resource usage for one container's processes. */
export interface UsageSource {
  /** Returns the usage since the container started, or undefined once it has exited. */
  consumption(): Consumption | undefined;
}

type Consumption = {
  /** CPU time, summed over all CPUs. */
  readonly cpuMs: number;
  readonly throttledMs: number | undefined;
  /** The current working set, without inactive file cache, as in `docker stats`. */
  readonly memoryBytes: number | undefined;
};

/** A container's cgroup counters since its start. They are undefined once it has exited. */
export interface Cgroup extends UsageSource {
  /** The number of OOM-killed processes. */
  oomKills(): number | undefined;
  /** The time for which it was throttled, summed over all CPUs. */
  throttledMs(): number | undefined;
}

/** The host kernel's counters. */
export interface KernelCounters {
  findCgroup(container: { readonly id: string; readonly pid: number }): Cgroup | undefined;
  /** The host-wide total, including removed cgroups. */
  oomKills(): number;
}

/** Returns a file's text, or undefined if it cannot be read. */
export type ReadTextFile = (path: string) => string | undefined;

const root = "/sys/fs/cgroup";

/**
 * Finds a container's cgroup through one of its processes. Returns undefined if it has no cgroup of
 * its own, since any other would also count unrelated processes.
 */
export function findCgroup(
  { id, pid }: { readonly id: string; readonly pid: number },
  read: ReadTextFile,
): Cgroup | undefined {
  const folders = parseMemberships(read(`/proc/${pid}/cgroup`) ?? "", id);
  if (folders.size === 0) return undefined;
  const counter = (controller: string, file: string, name: string, unit = 1) => {
    const folder = folders.get(controller);
    const line = new RegExp(`^${name} ?(\\d+)$`, "m");
    return () => {
      const value = folder && line.exec(read(`${folder}/${file}`) ?? "")?.[1];
      return value ? Number(value) / unit : undefined;
    };
  };
  // A hybrid host has both versions. A controller is in v2 unless v1 has it.
  const throttledMs = folders.has("cpu")
    ? counter("cpu", "cpu.stat", "throttled_time", 1e6)
    : counter("", "cpu.stat", "throttled_usec", 1e3);
  const usedMs = folders.has("cpuacct")
    ? counter("cpuacct", "cpuacct.usage", "", 1e6)
    : counter("", "cpu.stat", "usage_usec", 1e3);
  const chargedBytes = folders.has("memory")
    ? counter("memory", "memory.usage_in_bytes", "")
    : counter("", "memory.current", "");
  const idleBytes = folders.has("memory")
    ? counter("memory", "memory.stat", "total_inactive_file")
    : counter("", "memory.stat", "inactive_file");
  let last: (Consumption & { readonly charged: number | undefined }) | undefined;
  return {
    oomKills: folders.has("memory")
      ? counter("memory", "memory.oom_control", "oom_kill")
      : counter("", "memory.events", "oom_kill"),
    throttledMs,
    consumption: () => {
      const [cpuMs, charged] = [usedMs(), chargedBytes()];
      if (cpuMs === undefined) return undefined;
      // Skip the larger files if CPU time and charged memory are unchanged.
      if (cpuMs === last?.cpuMs && charged === last.charged) return last;
      const memoryBytes = charged && Math.max(0, charged - (idleBytes() ?? 0));
      last = { cpuMs, throttledMs: throttledMs(), memoryBytes, charged };
      return last;
    },
  };
}

/**
 * Maps controllers to directories, from lines such as `4:cpu,cpuacct:/docker/ID`. The key for v2 is
 * empty.
 */
export function parseMemberships(
  memberships: string,
  containerId: string,
): ReadonlyMap<string, string> {
  const folders = new Map<string, string>();
  for (const [, controllers = "", path = ""] of memberships.matchAll(/^\d+:([^:]*):\/(.*)$/gm)) {
    const segments = path.split("/");
    // An init system in the container moves to a child cgroup, but the limits stay on the parent.
    const depth = segments.findIndex((segment) => segment.includes(containerId));
    if (depth < 0) continue;
    for (const controller of controllers.split(",")) {
      folders.set(
        controller,
        [root, controller, ...segments.slice(0, depth + 1)].filter(Boolean).join("/"),
      );
    }
  }
  return folders;
}
