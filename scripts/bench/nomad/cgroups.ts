// Gives a sandbox its own cgroup tree, to count its CPU time and to remove what Nomad creates.

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { retryUntilSuccess } from "../orchestrate-testbed.ts";

function listMounts() {
  const mounts = readFileSync("/proc/mounts", "utf8").matchAll(
    /^\S+ (\/sys\/fs\/cgroup\S*) (cgroup2?) (\S+)/gm,
  );
  return [...mounts].map(([, path = "", type, options = ""]) => ({ path, type, options }));
}

/** Returns the mount point of a cgroup v1 controller. */
export function findHierarchy(controller: string): string | undefined {
  return listMounts().find(({ options }) => options.split(",").includes(controller))?.path;
}

/**
 * Creates a child of this process's cgroup in each v1 hierarchy. Returns a command prefix that
 * makes them the roots of a cgroup namespace. The prefix must run in a new mount namespace.
 */
export function createCgroups(cleanup: AsyncDisposableStack): readonly string[] {
  const own = readFileSync("/proc/self/cgroup", "utf8").matchAll(/^\d+:([^,:]+)[^:]*:(.*)/gm);
  const enter: string[] = [];
  for (const [, controller = "", path = ""] of own) {
    const hierarchy = findHierarchy(controller);
    if (hierarchy === undefined) continue;
    const group = join(hierarchy, path, `skein-bench-${process.pid}`);
    mkdirSync(group);
    cleanup.defer(() => removeTree(group));
    // A new cpuset is empty, and accepts no process.
    for (const file of controller === "cpuset" ? ["cpuset.cpus", "cpuset.mems"] : [])
      writeFileSync(join(group, file), readFileSync(join(group, "..", file)));
    enter.push(`echo $$ >'${group}/cgroup.procs'`);
  }
  const remount = listMounts().flatMap(({ path, type, options }) => [
    `umount ${path}`,
    ...(type === "cgroup" ? [`mount -t cgroup -o ${options} cgroup ${path}`] : []),
  ]);
  const shell = (lines: string[]) => ["sh", "-ec", [...lines, 'exec "$@"'].join("\n"), "sh"];
  return [...shell(enter), "unshare", "--cgroup", ...shell(remount)];
}

/** Retries while the sandbox's processes exit. It also runs after an interrupt. */
export async function removeTree(group: string): Promise<void> {
  const remove = async () =>
    void execFileSync("find", [group, "-type", "d", "-delete"], { stdio: "pipe" });
  const limits = { limitMs: 20_000, signal: new AbortController().signal };
  await retryUntilSuccess(`Cannot remove the cgroup ${group}`, remove, limits);
}

/** Returns the CPU time of the sandbox's other processes, including those that have exited. */
export function readSandboxCpuSeconds(): number {
  const nanoseconds = Number(readFileSync(`${findHierarchy("cpuacct")}/cpuacct.usage`, "utf8"));
  const { user, system } = process.cpuUsage();
  return nanoseconds / 1e9 - (user + system) / 1e6;
}
