// Lists the TCP connections between the members of a stack, as their own kernels' tables show them.

import type { Member } from "./clustered.ts";

export type Connection = {
  /** The two members, such as "etcd1 on m1 and etcd2 on m3". */
  readonly pair: string;
  /** Includes the socket's inode, so a connection that was opened again has another id. */
  readonly id: string;
};

const establishedState = "01";

/**
 * Finds peers by the address on their interface. A client may have connected to a service's address
 * instead, and then only the server's end of that connection is listed.
 */
export async function listConnectionsBetweenNodes(
  members: readonly Member[],
): Promise<readonly Connection[]> {
  const byAddress = new Map<string, Member>();
  for (const member of members) byAddress.set(await member.run("hostname", "-i"), member);

  const connections: Connection[] = [];
  for (const member of members) {
    const table = await member.run("sh", "-c", "cat /proc/net/tcp*");
    for (const line of table.split("\n")) {
      const [, local, remote = "", state, , , , , , inode] = line.trim().split(/\s+/);
      if (state !== establishedState) continue;
      const peer = byAddress.get(parseIpv4(remote));
      if (peer === undefined || peer.host === member.host) continue;
      const ends = [member, peer].map(({ service, host }) => `${service} on m${host}`);
      const pair = ends.sort().join(" and ");
      connections.push({ pair, id: `${local} ${remote} ${inode}` });
    }
  }
  return connections;
}

/** Parses `ADDRESS:PORT` in little-endian hexadecimal. An IPv6 socket has IPv4 peers at the end. */
function parseIpv4(endpoint: string): string {
  const [address = ""] = endpoint.split(":");
  return Buffer.from(address.slice(-8), "hex").reverse().join(".");
}
