// Limits the CPU time of a sandbox's processes with a cgroup, of version 1 or 2.

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findHierarchy, removeTree } from "../nomad/cgroups.ts";

const groupVariable = "BENCH_CPU_GROUP";
const periodMicroseconds = 100_000;
/** The kernel accepts no smaller quota. */
const minQuotaMicroseconds = 1_000;

/** Creates the cgroup outside the sandbox. Returns a command prefix that names it to those inside. */
export function createCpuGroup(cleanup: AsyncDisposableStack): readonly string[] {
  const group = join(findHierarchy("cpu") ?? "/sys/fs/cgroup", `skein-bench-${process.pid}`);
  mkdirSync(group);
  cleanup.defer(() => removeTree(group));
  return ["env", `${groupVariable}=${group}`];
}

/** One quota that some processes share with their future children. */
export class CpuLimit {
  readonly #group: string;

  constructor(pids: readonly number[]) {
    const group = process.env[groupVariable];
    if (group === undefined) throw new Error("The sandbox was started without createCpuGroup.");
    this.#group = group;
    for (const pid of pids) writeFileSync(join(group, "cgroup.procs"), String(pid));
  }

  set(cores: number): void {
    const quota = Math.max(minQuotaMicroseconds, Math.round(cores * periodMicroseconds));
    this.#write({ v1: String(quota), v2: `${quota} ${periodMicroseconds}` });
  }

  lift(): void {
    this.#write({ v1: "-1", v2: "max" });
  }

  #write({ v1, v2 }: { readonly v1: string; readonly v2: string }): void {
    const v1File = join(this.#group, "cpu.cfs_quota_us");
    if (existsSync(v1File)) writeFileSync(v1File, v1);
    else writeFileSync(join(this.#group, "cpu.max"), v2);
  }
}
