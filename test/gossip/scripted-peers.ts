import type { Test } from "tap";
import { simSigner } from "../../sim/gossip/signer.ts";
import {
  type Claim,
  type GossipOptions,
  gossipTimings,
  type MemberStatus,
  type StateRecord,
  startGossip,
} from "../../src/gossip/index.ts";
import {
  decodeGossipMessage,
  decodePing,
  decodeSync,
  encodeGossip,
  type GossipMessage,
  type GossipSync,
  type Ping,
} from "../../src/gossip/message.ts";
import { recordSigningBytes } from "../../src/gossip/record-table.ts";
import { Cell, type Clock, type Logger, type NodeId, nodeId } from "../../src/lib/index.ts";
import { createMemoryNetwork, type PeerNetwork } from "../../src/transport/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

export const self = nodeId("self");
const { signal } = new AbortController();
const emptySync: GossipSync = { claims: [], digest: [], records: [] };
const [memberTopic, stateTopic] = ["skein/members/1", "skein/state/1"];

export function claim(node: string, status: MemberStatus, incarnation = 1): Claim {
  return { nodeId: nodeId(node), status, incarnation };
}

export function record(
  node: string,
  { epoch = 1, version = 1, bytes = 1, by = node } = {},
): StateRecord {
  const unsigned = { owner: nodeId(node), epoch, version, body: Buffer.alloc(bytes) };
  return { ...unsigned, signature: simSigner(nodeId(by)).sign(recordSigningBytes(unsigned)) };
}

/** A fake member that responds, records what it receives, and otherwise sends only on request. */
class ScriptedPeer {
  readonly network: PeerNetwork;
  readonly published: (GossipMessage | undefined)[] = [];
  readonly exchanges: GossipSync[] = [];
  /** Pings received as unary requests. */
  readonly singlePings: Ping[] = [];
  readonly streamedPings: Ping[] = [];
  openStreams = 0;
  /** Its response in a sync. */
  syncResponse: Partial<GossipSync> = {};
  fetches = 0;
  fetchResponse: StateRecord | undefined;
  isUnresponsive = false;
  readonly #clock: VirtualClock;

  constructor(network: PeerNetwork, clock: VirtualClock) {
    this.network = network;
    this.#clock = clock;
    for (const topic of [memberTopic, stateTopic]) {
      network.subscribe(topic, (from, body) => {
        if (from === self) this.published.push(decodeGossipMessage(body));
      });
    }
    network.handle("/skein/sync/1", (_, body) => {
      this.exchanges.push(decodeSync(body));
      return this.#respond({ ...emptySync, ...this.syncResponse });
    });
    network.handle("/skein/record/1", async () => {
      this.fetches += 1;
      return encodeGossip({ record: this.fetchResponse });
    });
    network.handle("/skein/ping/1", (_, body) => {
      this.singlePings.push(decodePing(body));
      return this.#respond({ incarnation: 1 });
    });
    network.handle("/skein/indirect-ping/1", () => this.#respond(emptySync));
    network.handleStream("/skein/watch/1", async (_, stream) => {
      this.openStreams += 1;
      try {
        for await (const ping of stream.frames()) {
          this.streamedPings.push(decodePing(ping));
          if (!this.isUnresponsive) await stream.send(encodeGossip({ incarnation: 1 }), { signal });
        }
      } finally {
        this.openStreams -= 1;
      }
    });
  }

  async publish(message: GossipMessage): Promise<void> {
    await this.network.publish(
      message.kind === "claims" ? memberTopic : stateTopic,
      encodeGossip(message),
    );
    await this.#clock.advance(0);
  }

  sendClaims(...claims: Claim[]): Promise<void> {
    return this.publish({ kind: "claims", claims });
  }

  async exchange(message: Partial<GossipSync> = {}): Promise<GossipSync> {
    return decodeSync(await this.#request("/skein/sync/1", { ...emptySync, ...message }));
  }

  async ping(ping: Ping): Promise<Ping> {
    return decodePing(await this.#request("/skein/ping/1", ping));
  }

  async #request(protocol: string, message: Ping | GossipSync): Promise<Uint8Array> {
    const response = await this.network.request(self, protocol, encodeGossip(message), { signal });
    await this.#clock.advance(0);
    return response;
  }

  #respond(message: Ping | GossipSync): Promise<Uint8Array> {
    return this.isUnresponsive
      ? new Promise(() => undefined)
      : Promise.resolve(encodeGossip(message));
  }
}

/**
 * Starts one real node at incarnation 5, connected to the scripted members `a` and `b`. Its startup
 * traffic is recorded only in `atStart`.
 */
export async function startWithPeers(
  t: Test,
  options: Partial<GossipOptions> = {},
  wrapClock = (clock: Clock) => clock,
) {
  const clock = new VirtualClock();
  const hub = createMemoryNetwork();
  const connect = (name: string) => new ScriptedPeer(hub.join(nodeId(name)), clock);
  const [a, b] = [connect("a"), connect("b")];
  const network = hub.join(self);
  const dropped: NodeId[] = [];
  network.drop = (peer) => void dropped.push(peer);
  const admitted = new Cell<ReadonlySet<NodeId>>(new Set([self, "a", "b"].map(nodeId)));
  const saved: number[] = [];
  const lines: { readonly message: string; readonly fields: unknown }[] = [];
  const log = (fields: unknown, message: string) => void lines.push({ message, fields });
  const logger: Logger = { debug: log, info: log, warn: log, error: log, child: () => logger };
  const gossip = await startGossip({
    network,
    signer: simSigner(self),
    admitted,
    incarnation: { load: () => 4, save: (value) => void saved.push(value) },
    clock: wrapClock(clock),
    random: { next: () => 0.75 },
    logger,
    timing: gossipTimings.lan,
    ...options,
  });
  const stop = () => gossip[Symbol.asyncDispose]();
  void t.teardown(stop);
  await clock.advance(0);
  const atStart = { published: a.published.splice(0), exchanges: a.exchanges.splice(0) };
  for (const list of [b.published, b.exchanges, lines]) list.length = 0;
  return {
    ...{ gossip, clock, hub, network, a, b, connect, dropped, saved, atStart, stop },
    admit: async (...others: string[]) => {
      admitted.set(new Set([self, ...others].map(nodeId)));
      await clock.advance(0);
    },
    logged: (text: string) =>
      lines.filter(({ message }) => message.startsWith(text)).map(({ fields }) => fields),
    statusOf: (name: string) => gossip.members.get().get(nodeId(name))?.status,
    held: () => [...gossip.records.get().values()].map(formatRecordId),
  };
}

export function formatRecordId({ owner, epoch, version }: StateRecord): string {
  return `${owner} ${epoch}.${version}`;
}
