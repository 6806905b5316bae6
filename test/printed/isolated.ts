import { spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import { collect } from "../e2e/machines.ts";
import type { Result } from "./perform.ts";
import type { Trial } from "./plan.ts";

const isolate = [
  ...["--pdeathsig", "KILL", "unshare", ...(process.getuid?.() === 0 ? [] : ["--map-root-user"])],
  ...["--net", "--mount-proc", "--pid", "--fork", "--kill-child"],
];

export function whyNoStage(): string | false {
  const { status } = spawnSync("setpriv", [
    ...isolate,
    "which",
    "ip",
    "nft",
    "iptables",
    "curl",
    "openssl",
  ]);
  return status !== 0 && "needs namespaces, ip, nft, iptables, curl and openssl";
}

/** On a cluster in memory, from which nothing else can be reached. */
export function performIsolated(trials: readonly Trial[]): Promise<readonly Result[]> {
  return runIsolated("in-memory.ts", trials);
}

/** Gives a script of this folder its work, and reads a line for each piece. */
export async function runIsolated<Answer>(
  script: string,
  work: readonly object[],
): Promise<readonly Answer[]> {
  const child = spawn("setpriv", [...isolate, process.execPath, join(import.meta.dirname, script)]);
  child.stdin.end(JSON.stringify(work));
  const { status, stdout, stderr } = await collect(child);
  const lines = stdout.split("\n").slice(0, -1);
  if (status === 0 && lines.length === work.length) return lines.map((line) => JSON.parse(line));
  throw new Error(`the stage ended at ${JSON.stringify(work[lines.length])}: ${stderr}`);
}
