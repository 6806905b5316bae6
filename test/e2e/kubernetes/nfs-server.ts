import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { collect, neighbour, type TestHosts } from "../test-hosts.ts";

/** Returns why this host cannot serve and mount NFS, or undefined if it can. */
export function nfsUnavailable(): string | undefined {
  spawnSync("modprobe", ["-a", "nfs", "nfsd"]);
  const types = readFileSync("/proc/filesystems", "utf8").split(/\s+/);
  if (!types.includes("nfs4") || !types.includes("nfsd")) return "needs a kernel with NFS";
  return isInstalled("rpc.nfsd") ? undefined : "needs Debian's nfs-kernel-server";
}

/** Exports two subdirectories from the neighbour: `/nfs`, and `/squashed` with `root_squash`. */
export async function startNfsServer(t: Test, hosts: TestHosts, directory: string): Promise<void> {
  const isolate = ["unshare", "--mount-proc", "--pid", "--kill-child"];
  const script = join(import.meta.dirname, "nfs-server.sh");
  const server = hosts.open(neighbour.number, [...isolate, script, directory]);
  const ended = collect(server);
  const failure = await Promise.race([ended, once(server.stdout, "data").then(() => undefined)]);
  if (failure) throw new Error(`the NFS server did not start: ${failure.stderr}`);
  t.teardown(async () => {
    // A host cannot unmount without the server.
    await hosts[Symbol.asyncDispose]();
    server.stdin.end();
    await ended;
  });
}
