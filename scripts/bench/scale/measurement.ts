// Options and helpers of the measurements that run in the sandbox.

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import type { BenchOptions } from "../report.ts";

export type MeasurementOptions = Omit<BenchOptions, "loads"> & {
  readonly size: number;
  readonly directory: string;
};

export function ip(...commands: readonly string[]): void {
  for (const command of commands) execFileSync("ip", command.split(" "));
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** Returns the CPU time of a process's threads. `cpuSeconds` is too coarse for one change. */
export function readCpuMs(pid: number): number {
  const nanoseconds = readdirSync(`/proc/${pid}/task`).map((thread) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10),
  );
  return sum(nanoseconds) / 1e6;
}

export function findProxy(daemon: number): number {
  const children = readFileSync(`/proc/${daemon}/task/${daemon}/children`, "utf8").match(/\d+/g);
  const proxy = children?.find((pid) => readFileSync(`/proc/${pid}/cmdline`).includes("\0proxy\0"));
  if (proxy === undefined) throw new Error(`The daemon ${daemon} has no proxy.`);
  return Number(proxy);
}
