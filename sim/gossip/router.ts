// A model of gossipsub with the production settings: flood publishing, mesh forwarding with its
// duplicates, and IHAVE and IWANT. The library itself cannot run in virtual time.

import { type NodeId, type Random, randomBelow } from "../../src/lib/index.ts";
import { broadcastSettings, maxForwardDelayMs } from "../../src/transport/broadcast-settings.ts";

const { meshDegree, maxMeshDegree, lazyDegree, heartbeatMs } = broadcastSettings;

/** Protobuf fields around the data: author, sequence number, topic, signature and key. */
const envelopeBytes = 178;
const controlBytes = 21;
const messageIdBytes = 46;

export type Publication = {
  readonly author: NodeId;
  readonly topic: string;
  readonly body: Uint8Array;
};

/** A publication, and for each router that has it, the peers from which it came. */
type Message = Publication & { readonly sources: Map<SimRouter, NodeId[]> };

type RouterOptions = {
  readonly self: NodeId;
  /** The connected peers, oldest first. */
  readonly links: ReadonlySet<NodeId>;
  readonly random: Random;
  readonly routerOf: (node: NodeId) => SimRouter | undefined;
  readonly after: (ms: number, run: () => void) => void;
  /** Calls `arrive` in the peer's process, unless the packet is lost. */
  readonly transmit: (to: NodeId, bytes: number, arrive: (peer: SimRouter) => void) => void;
  /** Returns false if the author is not admitted. */
  readonly deliver: (publication: Publication) => boolean;
};

/** The gossipsub router of one process. All topics share its mesh. */
export class SimRouter {
  readonly #options: RouterOptions;
  readonly #mesh = new Set<NodeId>();
  readonly #unannounced: Message[] = [];
  /** The messages whose forwarding is delayed. */
  #waiting = 0;

  constructor(options: RouterOptions) {
    this.#options = options;
  }

  /** Drops mesh links without a connection, and grafts peers that have room. */
  repairMesh(): void {
    const { self, links, routerOf } = this.#options;
    for (const node of this.#mesh) if (!links.has(node)) this.#mesh.delete(node);
    for (const node of links) {
      if (this.#mesh.size >= meshDegree) break;
      const peer = routerOf(node);
      if (peer === undefined || peer.#mesh.size >= maxMeshDegree) continue;
      this.#mesh.add(node);
      peer.#mesh.add(self);
    }
  }

  publish(topic: string, body: Uint8Array): void {
    const message: Message = { author: this.#options.self, topic, body, sources: new Map() };
    message.sources.set(this, []);
    this.#spread(message, this.#options.links);
  }

  #spread(message: Message, peers: Iterable<NodeId>): void {
    const { after, random } = this.#options;
    const sources = message.sources.get(this);
    for (const peer of peers) if (!sources?.includes(peer)) this.#send(peer, message);
    this.#unannounced.push(message);
    if (this.#unannounced.length > 1) return;
    after(randomBelow(random, heartbeatMs), () => this.#announce(this.#unannounced.splice(0)));
  }

  #send(to: NodeId, message: Message): void {
    const { self, transmit } = this.#options;
    transmit(to, envelopeBytes + message.body.length, (peer) => peer.#receive(self, message));
  }

  #receive(from: NodeId, message: Message): void {
    const { deliver, after, random } = this.#options;
    const sources = message.sources.getOrInsert(this, []);
    sources.push(from);
    if (sources.length > 1 || !deliver(message)) return;
    if (from !== message.author) {
      this.#spread(message, this.#mesh);
      return;
    }
    const delayMs = randomBelow(random, maxForwardDelayMs(this.#waiting));
    this.#waiting += 1;
    after(delayMs, () => {
      this.#waiting -= 1;
      this.#spread(message, this.#mesh);
    });
  }

  #announce(messages: readonly Message[]): void {
    const { self, links, random, transmit } = this.#options;
    const candidates = [...links.difference(this.#mesh)];
    for (let sent = 0; sent < lazyDegree && candidates.length > 0; sent += 1) {
      const [to = self] = candidates.splice(randomBelow(random, candidates.length), 1);
      transmit(to, idListBytes(messages), (peer) => peer.#requestMissing(self, messages));
    }
  }

  #requestMissing(from: NodeId, announced: readonly Message[]): void {
    const { self, transmit } = this.#options;
    const missing = announced.filter(({ sources }) => !sources.has(this));
    if (missing.length === 0) return;
    transmit(from, idListBytes(missing), (peer) => {
      for (const message of missing) peer.#send(self, message);
    });
  }
}

function idListBytes(messages: readonly Message[]): number {
  return controlBytes + messages.length * messageIdBytes;
}
