// Checks that the address which a container finds for itself works from every node.

import type { Test } from "tap";
import { numbers, type ProbeCluster } from "./cluster.ts";
import { probeService } from "./probe.ts";

const protocols = ["tcp", "udp"] as const;
const port = 7000;

/** One replica on each node. It prints its own addresses first, and declares no port. */
export function peerService(more: object = {}, on: readonly number[] = numbers): object {
  return probeService(`own then serve peer ${port}`, on, {
    "x-failover": { after: "10m" },
    ...more,
  });
}

/** Returns the addresses that a container found at each start, before it did anything else. */
export async function readOwnAddresses(cluster: ProbeCluster, key: string, on: number) {
  const { container } = await cluster.task(key, on);
  const log = await cluster.run(on, "docker", "logs", container);
  return (log.match(/\{"interfaces".*\}/g) ?? []).map((line): unknown => JSON.parse(line));
}

export async function slotAddress(cluster: ProbeCluster, key: string, on: number): Promise<string> {
  const task = (await cluster.tasks(key)).find(({ node }) => node === `m${on}`);
  if (task?.address === undefined) throw new Error(`${key} has no address on m${on}`);
  return task.address;
}

/** What a container finds if this is its only address. */
export function onlyAddress(address: string) {
  return { interfaces: address, hostname: address, source: address };
}

/** Checks that the replicas of each service reach those of all, and see each other's address. */
export async function checkPeersConnect(
  t: Test,
  cluster: ProbeCluster,
  keys: readonly string[],
): Promise<void> {
  const peers = await listPeers(cluster, keys);
  for (const client of peers) {
    const checks = peers.flatMap((server) =>
      protocols.map(async (protocol) => {
        const target = `${server.address}:${port}`;
        await cluster.untilReachable(
          client.probe,
          target,
          protocol === "udp" ? protocol : undefined,
        );
        t.has(
          await client.probe.connect(target, protocol),
          { task: server.address, from: client.address },
          `${protocol} from ${client.name} to ${server.name}`,
        );
      }),
    );
    await Promise.all(checks);
  }
}

/** Checks that no replica of `from` reaches one of `to`, at its own or its bridge address. */
export async function checkIsolated(
  t: Test,
  cluster: ProbeCluster,
  { from, to }: { readonly from: readonly string[]; readonly to: readonly string[] },
): Promise<void> {
  const servers = await listPeers(cluster, to);
  for (const client of await listPeers(cluster, from)) {
    const targets = servers.map(({ address }) => address);
    for (const { key, on } of servers)
      if (on === client.on) targets.push(await cluster.bridgeAddress(key, on));
    const checks = targets.flatMap((target) =>
      protocols.map(async (protocol) => {
        const { error } = await client.probe.connect(`${target}:${port}`, protocol);
        t.match(error, /refused|timed out/, `${protocol} from ${client.name} to ${target} fails`);
      }),
    );
    await Promise.all(checks);
  }
}

async function listPeers(cluster: ProbeCluster, keys: readonly string[]) {
  const peers = [];
  for (const key of keys) {
    for (const { node } of await cluster.tasks(key)) {
      const on = Number(node.slice(1));
      const [address, probe] = [await slotAddress(cluster, key, on), await cluster.inside(key, on)];
      peers.push({ key, on, name: `${key} on ${node}`, address, probe });
    }
  }
  return peers;
}
