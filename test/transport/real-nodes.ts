import { mkdtempSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Test } from "tap";
import { Cell, type NodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { dialBulk } from "../../src/node/dial-bulk.ts";
import { JoinService, type JoinServiceOptions } from "../../src/transport/io/join/join-service.ts";
import { createLibp2pHost } from "../../src/transport/io/libp2p-host.ts";
import { type Libp2pNetwork, startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import type { ClusterKey } from "../../src/transport/io/pki/cluster-key.ts";
import {
  type Credentials,
  createClusterCredentials,
  generateTlsKey,
  issueNodeCertificates,
} from "../../src/transport/io/pki/credentials.ts";
import { type Identity, loadOrCreateIdentity } from "../../src/transport/io/pki/identity.ts";
import { startClusterPort } from "./cluster-port.ts";
import type { ContractNetwork } from "./peer-network.contract.ts";

export async function newIdentity(t: Test): Promise<Identity> {
  const directory = mkdtempSync(join(tmpdir(), "skein-network-"));
  t.teardown(() => rmSync(directory, { recursive: true }));
  return await loadOrCreateIdentity(directory);
}

/** Creates a bare libp2p node that admits every peer. */
export async function newHost(t: Test) {
  const host = await createLibp2pHost({
    identity: await newIdentity(t),
    listen: { host: "127.0.0.1", port: 0 },
    isAdmitted: () => true,
  });
  t.teardown(() => host.stop());
  return host;
}

/** Issues the credentials that a node would receive by joining. */
export async function issueCredentials(
  cluster: Credentials & ClusterKey,
  nodeId: NodeId,
  { nowMs = Date.now() }: { readonly nowMs?: number } = {},
): Promise<Credentials> {
  const tls = generateTlsKey();
  const { publicKeyPem } = tls;
  const issued = await issueNodeCertificates(cluster, { nodeId, publicKeyPem, nowMs });
  const { clusterId, clusterPublicKey, caPem } = cluster;
  const trust = { clusterId, clusterPublicKey, caPem, seeds: [] };
  return { ...trust, ...issued, tlsKeyPem: tls.privateKeyPem };
}

/** Starts a join service. By default this node is the only voter. */
export function startJoinService(
  network: Libp2pNetwork,
  options: Pick<JoinServiceOptions, "identity" | "admit"> &
    Partial<JoinServiceOptions> & { readonly holds: Credentials & Partial<ClusterKey> },
): JoinService {
  const { holds, ...rest } = options;
  const { clusterKeyPem, caKeyPem } = holds;
  const key =
    clusterKeyPem === undefined || caKeyPem === undefined ? undefined : { clusterKeyPem, caKeyPem };
  return new JoinService({
    network,
    credentials: () => holds,
    findKey: () => key,
    voters: () => [network.self],
    isMember: () => true,
    hasLeader: () => false,
    now: Date.now,
    lifetimeMs: 3_600_000,
    ...rest,
  });
}

/** Real nodes on loopback. Every pair of them talks through a relay that can be cut. */
export async function startNodes(
  t: Test,
  count: number,
  /** Puts each node behind a cluster port. A node of 0.2 has no bulk connections. */
  kinds?: readonly ("current" | "outbound-only" | "0.2")[],
): Promise<
  Omit<ContractNetwork, "nodes"> & {
    readonly nodes: readonly Libp2pNetwork[];
    readonly removed: Cell<ReadonlySet<NodeId>>;
    readonly cluster: Credentials & ClusterKey;
    /** The relay of the connections that `from` dials. */
    readonly relay: (from: NodeId, to: NodeId) => Relay | undefined;
    /** Silently drops all traffic on the open connections between two nodes. New ones work. */
    readonly blackhole: (a: NodeId, b: NodeId) => void;
  }
> {
  const identities = await Promise.all(Array.from({ length: count }, () => newIdentity(t)));
  const members = new Cell<ReadonlySet<NodeId>>(new Set(identities.map(({ nodeId }) => nodeId)));
  const [first] = identities;
  if (first === undefined) throw new Error("at least one node is needed");
  const cluster = await createClusterCredentials({
    clusterId: "c1",
    self: first.nodeId,
    nowMs: Date.now(),
  });
  const relays = new Map<string, Relay>();
  const nodes: Libp2pNetwork[] = [];
  const ports = new Map<NodeId, number>();
  const removed = new Cell<ReadonlySet<NodeId>>(new Set());
  for (const identity of identities) {
    const self = identity.nodeId;
    const credentials = await issueCredentials(cluster, self);
    const hasBulk = kinds !== undefined && kinds[nodes.length] !== "0.2";
    const network = await startLibp2pNetwork({
      identity,
      credentials,
      ...(hasBulk && { dialBulk }),
      removed,
      listen: { host: "127.0.0.1", port: 0 },
      addressOf: (node) => relays.get(`${self} ${node}`)?.address,
      members,
      clock: systemClock,
      random: seededRandom(nodes.length),
      logger: silentLogger,
    });
    t.teardown(() => network[Symbol.asyncDispose]());
    if (kinds) ports.set(self, await startClusterPort(t, { network, credentials, hasBulk }));
    nodes.push(network);
  }
  for (const from of nodes) {
    for (const to of nodes) {
      if (from === to) continue;
      const relay = await startRelay(ports.get(to.self) ?? to.listenPort);
      if (kinds?.[nodes.indexOf(to)] === "outbound-only") relay.cut();
      t.teardown(() => relay.close());
      relays.set(`${from.self} ${to.self}`, relay);
    }
  }
  const between = (a: NodeId, b: NodeId) => [relays.get(`${a} ${b}`), relays.get(`${b} ${a}`)];
  return {
    nodes,
    removed,
    cluster,
    relay: (from, to) => relays.get(`${from} ${to}`),
    cut: (a, b) => {
      for (const relay of between(a, b)) relay?.cut();
    },
    blackhole: (a, b) => {
      for (const relay of between(a, b)) relay?.blackhole();
    },
    heal: (a, b) => {
      for (const relay of between(a, b)) relay?.heal();
    },
  };
}

type Relay = {
  readonly address: string;
  /** The accepted connections, by the protocol that they began with. */
  readonly accepted: Readonly<Record<"libp2p" | "tls", readonly net.Socket[]>>;
  cut(): void;
  /** Leaves new connections unanswered, like a firewall. Open ones work. */
  filter(): void;
  blackhole(): void;
  heal(): void;
  close(): void;
};

async function startRelay(port: number): Promise<Relay> {
  const sockets = new Set<net.Socket>();
  const blackholed = new Set<net.Socket>();
  const accepted: Record<"libp2p" | "tls", net.Socket[]> = { libp2p: [], tls: [] };
  let isCut = false;
  let isFiltered = false;
  const server = net.createServer((inbound) => {
    if (isCut) {
      inbound.destroy();
      return;
    }
    if (isFiltered) {
      sockets.add(inbound.on("error", () => undefined));
      return;
    }
    inbound.once("data", (first: Buffer) =>
      accepted[first[0] === 0x16 ? "tls" : "libp2p"].push(inbound),
    );
    const outbound = net.connect(port, "127.0.0.1");
    for (const [socket, other] of [
      [inbound, outbound],
      [outbound, inbound],
    ] as const) {
      sockets.add(socket);
      const end = () => {
        if (!blackholed.has(socket)) other.destroy();
      };
      socket.on("error", end);
      socket.on("close", () => {
        sockets.delete(socket);
        end();
      });
      socket.pipe(other);
    }
  });
  server.listen(0, "127.0.0.1");
  await new Promise((resolve) => server.once("listening", resolve));
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  const drop = () => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    address: `127.0.0.1:${address.port}`,
    accepted,
    filter() {
      isFiltered = true;
    },
    cut() {
      isCut = true;
      drop();
    },
    blackhole() {
      for (const socket of sockets) {
        blackholed.add(socket);
        socket.unpipe();
        socket.resume();
      }
    },
    heal() {
      isCut = false;
    },
    close() {
      server.close();
      drop();
    },
  };
}
