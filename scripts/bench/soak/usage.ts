// Reads what a node holds, of each kind that could grow without end.

import { readdir } from "node:fs/promises";
import { connect } from "node:net";
import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { type ClusterTestbed, findProcessOn, runOn } from "../cluster-testbed.ts";

/** Amounts by their name, which includes the unit. */
export type Usage = ReadonlyMap<string, number>;

export async function readUsage(testbed: ClusterTestbed, host: number): Promise<Usage> {
  const usage = new Map<string, number>();
  const pids = {
    daemon: testbed.hosts.daemonPid(host),
    proxy: await findProcessOn(testbed, host, "proxy"),
  };
  for (const [role, pid] of Object.entries(pids)) {
    usage.set(`${role}'s heap, KiB`, await readHeapKib(testbed, host, role));
    usage.set(`${role}'s open files`, (await readdir(`/proc/${pid}/fd`)).length);
  }
  const readLines = async (script: string) =>
    (await runOn(testbed, host, "sh", "-c", script)).split("\n");
  usage.set("nftables lines", (await readLines("nft list ruleset")).length);
  usage.set("containers", (await readLines("docker ps -aq")).length);
  usage.set("engine networks", (await readLines("docker network ls -q")).length);
  // `du` fails if a file disappears meanwhile.
  for (const line of await readLines("du -k -d 1 /var/lib/skein || true")) {
    const [kib, path = ""] = line.split("\t");
    usage.set(`directory ${basename(path)}, KiB`, Number(kib));
  }
  return usage;
}

async function readHeapKib(testbed: ClusterTestbed, host: number, role: string): Promise<number> {
  const profiles = host === 1 ? process.env["BENCH_PROFILES"] : undefined;
  const snapshotPath = profiles ? join(profiles, `${role}-${Date.now()}.heapsnapshot`) : "";
  const path = testbed.hosts.pathOf(host, `/run/heap-probe.${role}`);
  const socket = connect({ path, signal: testbed.signal });
  socket.write(`${snapshotPath}\n`);
  return Math.round(Number(await text(socket)) / 1_024);
}
