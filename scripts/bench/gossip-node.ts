// A child process of the `gossip` benchmark. It runs the daemon's identity, certificates, network
// and gossip with the `lan` preset, reports each member's view to its parent, and exits with it.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gossipTimings, startGossip } from "../../src/gossip/index.ts";
import { Cell, type NodeId, nodeId, silentLogger } from "../../src/lib/index.ts";
import { systemClock, systemRandom } from "../../src/lib/io/system.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { loadCredentials } from "../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../src/transport/io/pki/identity.ts";
import { createNodeSigner } from "../../src/transport/io/pki/node-signer.ts";

export type GossipNodeConfig = {
  /** The data directories of the members in this process. */
  readonly directories: readonly string[];
  readonly members: readonly { readonly nodeId: string; readonly port: number }[];
};

/** Publishes a record as one of this process's members. */
export type GossipNodeCommand = { readonly as: string; readonly publish: string };

export type GossipNodeReport =
  | { readonly kind: "status"; readonly on: string; readonly of: string; readonly status: string }
  | { readonly kind: "record"; readonly on: string; readonly body: string };

const config = JSON.parse(process.argv[2] ?? "") as GossipNodeConfig;
process.once("disconnect", () => process.exit(0));
process.once("SIGTERM", () => process.exit(0));
const publishers = new Map<string, (body: string) => void>();
process.on("message", ({ as, publish }: GossipNodeCommand) => publishers.get(as)?.(publish));
for (const directory of config.directories) await run(directory);

async function run(directory: string): Promise<void> {
  const identity = await loadOrCreateIdentity(directory);
  const credentials = loadCredentials(directory);
  if (credentials === undefined) throw new Error(`There are no credentials in ${directory}.`);
  const parts = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const ports = new Map(config.members.map((member) => [nodeId(member.nodeId), member.port]));
  const members = new Cell<ReadonlySet<NodeId>>(new Set(ports.keys()));
  const self = identity.nodeId;
  const network = await startLibp2pNetwork({
    ...parts,
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: ports.get(self) ?? 0 },
    addressOf: (node) => `127.0.0.1:${ports.get(node)}`,
    members,
  });
  const gossip = await startGossip({
    ...parts,
    network,
    signer: createNodeSigner(identity),
    admitted: members,
    incarnation: openIncarnationStore(directory),
    timing: gossipTimings.lan,
  });
  publishers.set(self, (body) => gossip.publish(Buffer.from(body)));
  const statuses = new Map<string, string>();
  const reportMembers = (): void => {
    for (const [of, { status }] of gossip.members.get()) {
      if (statuses.get(of) === status) continue;
      statuses.set(of, status);
      report({ kind: "status", on: self, of, status });
    }
  };
  let records = gossip.records.get();
  gossip.members.subscribe(reportMembers);
  gossip.records.subscribe(() => {
    for (const [owner, record] of gossip.records.get()) {
      if (records.get(owner) === record || owner === self) continue;
      report({ kind: "record", on: self, body: Buffer.from(record.body).toString().slice(0, 20) });
    }
    records = gossip.records.get();
  });
  reportMembers();
}

function report(message: GossipNodeReport): void {
  process.send?.(message);
}

function openIncarnationStore(directory: string) {
  const path = join(directory, "incarnation");
  return {
    load: (): number => {
      try {
        return Number(readFileSync(path, "utf8"));
      } catch {
        return 0;
      }
    },
    save: (value: number) => writeFileSync(path, String(value)),
  };
}
