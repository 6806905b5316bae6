// An in-memory peer network with partitions and latency, for tests and the simulator.

import {
  type Abortable,
  Cell,
  type Clock,
  codeOf,
  messageOf,
  type NodeId,
  toError,
} from "../lib/index.ts";
import { awaitPeer, NetworkError, toAbortError } from "./errors.ts";
import { checkSize, maxBodyBytes, maxMessageBytes } from "./limits.ts";
import { type MemoryStreamPair, memoryStreamPair } from "./memory-stream.ts";
import type { PeerNetwork, PeerStream } from "./peer-network.ts";

/** Simulated latency. Without it, messages arrive within a few microtasks. */
export type MemoryLatency = {
  readonly clock: Clock;
  readonly delayMs: (from: NodeId, to: NodeId) => number;
};

/** Connects nodes within one process. */
export interface MemoryNetwork {
  /** Adds a node that is connected to all others. Disposing the result simulates its death. */
  join(node: NodeId): PeerNetwork;
  /** Breaks all traffic between two nodes and partitions them until {@link heal}. */
  cut(a: NodeId, b: NodeId): void;
  heal(a: NodeId, b: NodeId): void;
}

/** Creates a fully connected network. */
export function createMemoryNetwork(latency?: MemoryLatency): MemoryNetwork {
  const hub = new Hub(latency);
  return {
    join: (node) => hub.join(node),
    cut: (a, b) => hub.cut(a, b),
    heal: (a, b) => hub.heal(a, b),
  };
}

/** A request or stream that fails when its link does. */
type Traffic = {
  readonly between: ReadonlySet<NodeId>;
  readonly fail: (failure: Error) => void;
};

class Hub {
  readonly nodes = new Map<NodeId, MemoryNode>();
  readonly #cuts = new Set<string>();
  readonly #traffic = new Set<Traffic>();
  readonly #latency: MemoryLatency | undefined;
  readonly #never = new AbortController();

  constructor(latency: MemoryLatency | undefined) {
    this.#latency = latency;
  }

  join(id: NodeId): PeerNetwork {
    if (this.nodes.has(id)) throw new Error(`Node ${id} is already on this network.`);
    const node = new MemoryNode(id, this);
    this.nodes.set(id, node);
    this.#refresh();
    return node;
  }

  leave(id: NodeId): void {
    this.nodes.delete(id);
    this.#failTraffic((between) => between.has(id));
    this.#refresh();
  }

  cut(a: NodeId, b: NodeId): void {
    this.#cuts.add(linkName(a, b));
    this.#failTraffic((between) => between.has(a) && between.has(b));
    this.#refresh();
  }

  /** Breaks all traffic between two nodes. They may reconnect immediately. */
  drop(a: NodeId, b: NodeId): void {
    this.#failTraffic((between) => between.has(a) && between.has(b));
  }

  heal(a: NodeId, b: NodeId): void {
    this.#cuts.delete(linkName(a, b));
    this.#refresh();
  }

  /** Returns the target node if it is reachable. @throws NetworkError `unreachable` */
  reach(from: NodeId, to: NodeId): MemoryNode {
    const node = this.nodes.get(to);
    if (node === undefined || !this.nodes.has(from) || !this.isLinked(from, to)) {
      throw new NetworkError("unreachable", `Node ${to} cannot be reached from node ${from}.`);
    }
    return node;
  }

  isLinked(a: NodeId, b: NodeId): boolean {
    return a !== b && !this.#cuts.has(linkName(a, b));
  }

  transit(from: NodeId, to: NodeId): Promise<void> {
    const delayMs = this.#latency?.delayMs(from, to) ?? 0;
    if (this.#latency === undefined || delayMs <= 0) return Promise.resolve();
    return this.#latency.clock.sleep(delayMs, { signal: this.#never.signal });
  }

  /** Awaits `work`, but rejects as soon as the link fails. */
  async overLink<T>(from: NodeId, to: NodeId, work: Promise<T>): Promise<T> {
    const { promise, reject } = Promise.withResolvers<never>();
    const stop = this.track({ between: new Set([from, to]), fail: reject });
    work.catch(() => undefined);
    return await Promise.race([work, promise]).finally(stop);
  }

  track(traffic: Traffic): () => void {
    this.#traffic.add(traffic);
    return () => {
      this.#traffic.delete(traffic);
    };
  }

  #failTraffic(isAffected: (between: ReadonlySet<NodeId>) => boolean): void {
    for (const traffic of [...this.#traffic]) {
      if (!isAffected(traffic.between)) continue;
      this.#traffic.delete(traffic);
      const names = [...traffic.between].join(" and ");
      traffic.fail(new NetworkError("unreachable", `The connection between ${names} broke.`));
    }
  }

  #refresh(): void {
    for (const node of this.nodes.values()) node.refresh();
  }
}

function linkName(a: NodeId, b: NodeId): string {
  return [a, b].sort().join(" ");
}

type Handler = Parameters<PeerNetwork["handle"]>[1];
type StreamHandler = Parameters<PeerNetwork["handleStream"]>[1];
type Listener = Parameters<PeerNetwork["subscribe"]>[1];

class MemoryNode implements PeerNetwork {
  readonly self: NodeId;
  readonly connected = new Cell<ReadonlySet<NodeId>>(new Set());
  readonly handlers = new Map<string, Handler>();
  readonly streamHandlers = new Map<string, StreamHandler>();
  readonly listeners = new Map<string, Listener[]>();
  readonly #hub: Hub;
  readonly #stop = new AbortController();

  constructor(self: NodeId, hub: Hub) {
    this.self = self;
    this.#hub = hub;
  }

  drop(peer: NodeId): void {
    this.#hub.drop(this.self, peer);
  }

  handle(protocol: string, handler: Handler): void {
    this.handlers.set(protocol, handler);
  }

  handleStream(protocol: string, handler: StreamHandler): void {
    this.streamHandlers.set(protocol, handler);
  }

  subscribe(topic: string, listener: Listener): void {
    this.listeners.set(topic, [...(this.listeners.get(topic) ?? []), listener]);
  }

  async request(
    to: NodeId,
    protocol: string,
    body: Uint8Array,
    { signal }: Abortable,
  ): Promise<Uint8Array> {
    checkSize(body, { what: "request", maxBytes: maxBodyBytes });
    if (signal.aborted) throw toAbortError(signal, to);
    const node = this.#hub.reach(this.self, to);
    const exchange = async (): Promise<Uint8Array> => {
      await this.#hub.transit(this.self, to);
      const response = await node.handleRequest(this.self, protocol, body.slice());
      await this.#hub.transit(to, this.self);
      return response;
    };
    const work = this.#hub.overLink(this.self, to, exchange());
    return await awaitPeer(work, { signal, peer: to });
  }

  async handleRequest(from: NodeId, protocol: string, body: Uint8Array): Promise<Uint8Array> {
    const handler = this.handlers.get(protocol);
    if (handler === undefined) throw notServedError(this.self, protocol);
    try {
      const response = await handler(from, body, { signal: this.#stop.signal });
      checkSize(response, { what: "response", maxBytes: maxBodyBytes });
      return response.slice();
    } catch (error) {
      const remoteCode = codeOf(error) ?? "failed";
      throw new NetworkError("refused", messageOf(error), { remoteCode });
    }
  }

  async openStream(to: NodeId, protocol: string, { signal }: Abortable): Promise<PeerStream> {
    if (signal.aborted) throw toAbortError(signal, to);
    const node = this.#hub.reach(this.self, to);
    const handler = node.streamHandlers.get(protocol);
    if (handler === undefined) throw notServedError(to, protocol);
    const pair = memoryStreamPair(this.self, to, (from, target) => this.#hub.transit(from, target));
    const untrack = this.#hub.track({ between: new Set([this.self, to]), fail: pair.fail });
    const opening = this.#hub.transit(this.self, to).then(() => {
      void node.serve(this.self, handler, pair).finally(untrack);
    });
    await awaitPeer(this.#hub.overLink(this.self, to, opening), { signal, peer: to });
    return pair.opener;
  }

  async serve(from: NodeId, handler: StreamHandler, pair: MemoryStreamPair): Promise<void> {
    try {
      await handler(from, pair.acceptor);
    } catch (error) {
      pair.acceptor.abort(toError(error));
    }
  }

  publish(topic: string, body: Uint8Array): Promise<void> {
    try {
      checkSize(body, { what: "message", maxBytes: maxMessageBytes });
    } catch (error) {
      return Promise.reject(error);
    }
    const seen = new Set([this.self]);
    if (!this.#stop.signal.aborted) this.#relay(this, topic, body.slice(), seen);
    return Promise.resolve();
  }

  refresh(): void {
    const linked = [...this.#hub.nodes.keys()].filter((id) => this.#hub.isLinked(this.self, id));
    const before = this.connected.get();
    if (linked.length === before.size && linked.every((id) => before.has(id))) return;
    this.connected.set(new Set(linked));
  }

  [Symbol.asyncDispose](): Promise<void> {
    if (!this.#stop.signal.aborted) {
      this.#stop.abort(new Error("The network was closed."));
      this.#hub.leave(this.self);
      this.connected.set(new Set());
    }
    return Promise.resolve();
  }

  /** Floods a message: each node forwards it to its neighbours on first receipt. */
  #relay(author: MemoryNode, topic: string, body: Uint8Array, seen: Set<NodeId>): void {
    for (const id of this.connected.get()) {
      if (seen.has(id)) continue;
      const node = this.#hub.nodes.get(id);
      void this.#hub.transit(this.self, id).then(() => {
        if (node === undefined || seen.has(id) || node.#stop.signal.aborted) return;
        if (!this.#hub.isLinked(this.self, id)) return;
        seen.add(id);
        for (const listener of node.listeners.get(topic) ?? []) listener(author.self, body);
        node.#relay(author, topic, body, seen);
      });
    }
  }
}

function notServedError(node: NodeId, protocol: string): NetworkError {
  return new NetworkError("refused", `Node ${node} does not serve ${protocol}.`, {
    remoteCode: "not_served",
  });
}
