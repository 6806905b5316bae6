import { spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import { collect } from "../e2e/test-hosts.ts";
import type { CommandCase } from "./plan.ts";
import type { Result } from "./run-cases.ts";

const isolate = [
  ...["--pdeathsig", "KILL", "unshare", ...(process.getuid?.() === 0 ? [] : ["--map-root-user"])],
  ...["--net", "--mount-proc", "--pid", "--fork", "--kill-child"],
];

export function whyNoTestbed(): string | false {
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

/** Runs cases on an in-memory cluster without network access. */
export function runCasesIsolated(cases: readonly CommandCase[]): Promise<readonly Result[]> {
  return runIsolated("in-memory.ts", cases);
}

/** Runs a script of this folder in new namespaces, and reads one result line per work item. */
export async function runIsolated<Output>(
  script: string,
  work: readonly object[],
): Promise<readonly Output[]> {
  const child = spawn("setpriv", [...isolate, process.execPath, join(import.meta.dirname, script)]);
  child.stdin.end(JSON.stringify(work));
  const { status, stdout, stderr } = await collect(child);
  const lines = stdout.split("\n").slice(0, -1);
  if (status === 0 && lines.length === work.length) return lines.map((line) => JSON.parse(line));
  throw new Error(`the testbed exited at ${JSON.stringify(work[lines.length])}: ${stderr}`);
}
