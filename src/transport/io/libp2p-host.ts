// Configures the libp2p instance of a node: TCP, Noise, Yamux and gossipsub.

import { gossipsub, StrictSign } from "@chainsafe/libp2p-gossipsub";
import { identify } from "@libp2p/identify";
import { ping } from "@libp2p/ping";
import { tcp } from "@libp2p/tcp";
import { createLibp2p } from "libp2p";
import { broadcastSettings } from "../broadcast-settings.ts";
import { restrictGossipToMembers } from "./gossip-gate.ts";
import { optimizedNoise } from "./optimized-noise.ts";
import { patchedYamux } from "./patched-yamux.ts";
import type { Identity } from "./pki/identity.ts";
import { createProtocolGate, withUnauthenticatedQuota } from "./unauthenticated-peers.ts";

/**
 * Timeout of one dial, including the certificate exchange. It allows for a host under startup load.
 * Callers that wait for a response have their own shorter timeouts.
 */
export const dialTimeoutMs = 8_000;

const socketOptions = { noDelay: true, keepAlive: true };

/**
 * Receive window per stream, which bounds what an unread stream buffers. It must stay below
 * libp2p's limit of 4 MiB of unread data.
 */
const streamWindowBytes = 2 * 2 ** 20;

export type Libp2pHostOptions = {
  readonly identity: Identity;
  readonly listen: { readonly host: string; readonly port: number } | undefined;
  /** Peers that are not admitted learn nothing, are excluded from gossip, and may send little. */
  readonly isAdmitted: (peer: string) => boolean;
};

/**
 * Creates a libp2p node for a cluster's few, permanent connections. All inbound connections come
 * through the local proxy, so no limit may apply per address.
 */
export function createLibp2pHost({ identity, listen, isAdmitted }: Libp2pHostOptions) {
  return createLibp2p({
    privateKey: identity.privateKey,
    addresses: {
      listen: listen === undefined ? [] : [`/ip4/${listen.host}/tcp/${listen.port}`],
    },
    transports: [tcp({ dialOpts: socketOptions, listenOpts: socketOptions })],
    connectionEncrypters: [withUnauthenticatedQuota(optimizedNoise(), isAdmitted)],
    streamMuxers: [patchedYamux({ streamOptions: { maxStreamWindowSize: streamWindowBytes } })],
    connectionGater: {
      // Clusters commonly use private and loopback addresses.
      denyDialMultiaddr: () => false,
    },
    connectionManager: {
      maxConnections: 1_000,
      maxIncomingPendingConnections: 200,
      inboundConnectionThreshold: 1_000,
      maxParallelDials: 50,
      dialTimeout: dialTimeoutMs,
      addressDialTimeout: 5_000,
      inboundUpgradeTimeout: 5_000,
      reconnectRetries: 0,
    },
    // The failure detector does this without pinging every peer.
    connectionMonitor: { enabled: false },
    services: {
      gate: createProtocolGate(isAdmitted),
      // Identify results are stored permanently, so only members are identified.
      identify: identify({ runOnConnectionOpen: false }),
      ping: ping(),
      pubsub: restrictGossipToMembers(gossipsub(gossipOptions), isAdmitted),
    },
  });
}

export type Libp2pHost = Awaited<ReturnType<typeof createLibp2pHost>>;

const gossipOptions: Parameters<typeof gossipsub>[0] = {
  globalSignaturePolicy: StrictSign,
  fallbackToFloodsub: false,
  // Publishing must succeed on a single-node cluster.
  allowPublishToZeroTopicPeers: true,
  // A mesh stays split after a partition has healed, so an author cannot rely on it.
  floodPublish: true,
  batchPublish: true,
  D: broadcastSettings.meshDegree,
  Dlo: broadcastSettings.meshDegree,
  Dhi: broadcastSettings.maxMeshDegree,
  // These two defend against Sybil attacks, which admission rules out.
  Dscore: 0,
  Dout: 0,
  Dlazy: broadcastSettings.lazyDegree,
  // Sending IHAVE to a fraction of all peers would cost the square of the cluster's size.
  gossipFactor: 0,
  mcacheGossip: 1,
  // Leaves the time of forwarding to `forwardWithJitter`.
  asyncValidation: true,
  emitSelf: false,
  doPX: false,
  // Tags only protect connections from pruning, and cost a write to the peer store each.
  tagMeshPeers: false,
  heartbeatInterval: broadcastSettings.heartbeatMs,
  // Read before the signature is checked, so that a duplicate costs no verification.
  fastMsgIdFn: ({ from, seqno }) =>
    `${Buffer.from(from ?? []).toString("base64")}.${Buffer.from(seqno ?? []).toString("hex")}`,
  // For small messages, broadcasting IDONTWANT costs more than receiving a duplicate.
  idontwantMinDataSize: 64 * 1024,
  maxInboundDataLength: 256 * 1024,
  maxOutboundBufferSize: 4 * 1024 * 1024,
  // Members may share an address, and certificates decide who is trusted.
  scoreParams: {
    IPColocationFactorWeight: 0,
    behaviourPenaltyWeight: 0,
    topics: {},
    // No score decays, so this interval only drives cleanup.
    decayInterval: 10_000,
  },
};
