/** The processes of one container. */
export interface Consumer {
  /** What they have used since its start; undefined once it has ended. */
  consumption(): Consumption | undefined;
}

type Consumption = {
  /** For how long they have run, summed over the CPUs. */
  readonly cpuMs: number;
  readonly throttledMs: number | undefined;
  /** Now, without the cache of files that the kernel would drop first: as `docker stats` has it. */
  readonly memoryBytes: number | undefined;
};

/** The kernel's counters of one container since its start; undefined once it has ended. */
export interface ControlGroup extends Consumer {
  /** Processes that were killed for lack of memory. */
  oomKills(): number | undefined;
  /** For how long it had work and was not let run, summed over the CPUs. */
  throttledMs(): number | undefined;
}

/** What the kernel of this machine counts. */
export interface KernelCounters {
  groupOf(container: { readonly id: string; readonly pid: number }): ControlGroup | undefined;
  /** In all groups together, also in those that are gone. */
  oomKills(): number;
}

/** The text of a file; undefined where it cannot be read. */
export type Read = (path: string) => string | undefined;

const root = "/sys/fs/cgroup";

/**
 * That of a container, by one of its processes; of cgroup v1 and v2. Undefined where the process
 * is in no group of the container's own: the counters of any other would be of strangers too.
 */
export function controlGroupOf(
  { id, pid }: { readonly id: string; readonly pid: number },
  read: Read,
): ControlGroup | undefined {
  const folders = foldersOf(read(`/proc/${pid}/cgroup`) ?? "", id);
  if (folders.size === 0) return undefined;
  const counter = (controller: string, file: string, name: string, unit = 1) => {
    const folder = folders.get(controller);
    const line = new RegExp(`^${name} ?(\\d+)$`, "m");
    return () => {
      const value = folder && line.exec(read(`${folder}/${file}`) ?? "")?.[1];
      return value ? Number(value) / unit : undefined;
    };
  };
  // A machine may have both versions: a controller is of the second unless the first has it.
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
      // Of a container that has neither run nor been charged, the longer files are not worth reading.
      if (cpuMs === last?.cpuMs && charged === last.charged) return last;
      const memoryBytes = charged && Math.max(0, charged - (idleBytes() ?? 0));
      last = { cpuMs, throttledMs: throttledMs(), memoryBytes, charged };
      return last;
    },
  };
}

/** By controller, from lines such as `4:cpu,cpuacct:/docker/ID`; version 2 names none. */
function foldersOf(memberships: string, containerId: string): ReadonlyMap<string, string> {
  const folders = new Map<string, string>();
  for (const [, controllers = "", path = ""] of memberships.matchAll(/^\d+:([^:]*):\/(.*)$/gm)) {
    const steps = path.split("/");
    // An init system in the container moves itself further down; the limits stay above.
    const depth = steps.findIndex((step) => step.includes(containerId));
    if (depth < 0) continue;
    for (const controller of controllers.split(",")) {
      folders.set(
        controller,
        [root, controller, ...steps.slice(0, depth + 1)].filter(Boolean).join("/"),
      );
    }
  }
  return folders;
}
