// The loads of the `orchestrate` benchmark that compare one node with Nomad.

import { findProgram } from "../../../src/lib/io/find-program.ts";
import { type BenchOptions, type Case, toCase } from "../report.ts";
import { runInSandbox } from "../scale/sandbox.ts";
import { createCgroups, findHierarchy } from "./cgroups.ts";

/** Returns what this host lacks for the comparison. */
export function nomadUnavailable(): string | undefined {
  if (findProgram("nomad") === undefined)
    return "needs nomad on PATH; install it from https://developer.hashicorp.com/nomad/install";
  if (process.getuid?.() !== 0) return "needs root";
  if (findHierarchy("cpuacct") === undefined)
    return "needs cgroup v1; boot with systemd.unified_cgroup_hierarchy=0";
  return undefined;
}

export async function compareWithNomad(
  tasks: number,
  options: BenchOptions,
): Promise<readonly Case[]> {
  const measure = async (side: "skein" | "nomad") => {
    await using cleanup = new AsyncDisposableStack();
    return await runInSandbox(side, tasks, options, createCgroups(cleanup));
  };
  const [skein, nomad] = [await measure("skein"), await measure("nomad")];
  return skein.map(({ name, unit, samples }, row) => {
    const peer = nomad[row]?.samples ?? [];
    return toCase({ name, unit, better: "less", ours: samples, peer, peerName: "nomad", bar: 1 });
  });
}
