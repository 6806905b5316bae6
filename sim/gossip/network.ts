// A simulated peer network with delay, loss, duplication and partitions.

import {
  Cell,
  codeOf,
  messageOf,
  type NodeId,
  type Random,
  randomBelow,
} from "../../src/lib/index.ts";
import { NetworkError, type PeerNetwork, type PeerStream } from "../../src/transport/index.ts";
import type { EventQueue } from "../event-queue.ts";
import type { WireMeter } from "../wire-meter.ts";
import type { SimProcess } from "./process.ts";
import { type Publication, SimRouter } from "./router.ts";
import { SimStreamPair } from "./streams.ts";

type Handler = Parameters<PeerNetwork["handle"]>[1];
type StreamHandler = Parameters<PeerNetwork["handleStream"]>[1];
type Listener = Parameters<PeerNetwork["subscribe"]>[1];

/** Matches production: a full mesh up to this size, and a random graph beyond it. */
const fullMeshNodes = 30;
const maxLinks = 8;
const redialMinMs = 200;
const redialMaxMs = 10_000;
/** Simulated TCP timeout of a half-open connection. */
const brokenAfterMs = 15_000;

export type NetworkConditions = {
  readonly lossRate: number;
  readonly duplicateRate: number;
  readonly maxDelayMs: number;
  /** Whether the transport rejects unadmitted peers before gossip sees their messages. */
  readonly hasGate: boolean;
};

/** One process's attachment to the network. */
class Endpoint implements PeerNetwork {
  readonly self: NodeId;
  readonly process: SimProcess;
  readonly connected = new Cell<ReadonlySet<NodeId>>(new Set());
  readonly handlers = new Map<string, Handler>();
  readonly streamHandlers = new Map<string, StreamHandler>();
  readonly listeners = new Map<string, Listener[]>();
  readonly admits: (node: NodeId) => boolean;
  /** Its actual links. `connected` may reflect them later. */
  readonly links = new Set<NodeId>();
  readonly router: SimRouter;
  redials = 0;
  isRedialling = false;
  /** It belongs to a clone, which no node can dial. */
  isClone = false;
  readonly #net: SimNetwork;

  constructor(net: SimNetwork, process: SimProcess, admits: (node: NodeId) => boolean) {
    this.#net = net;
    this.process = process;
    this.self = process.id;
    this.admits = admits;
    this.router = net.createRouter(this);
  }

  drop(peer: NodeId): void {
    this.#net.unlink(this, peer);
  }

  request(
    to: NodeId,
    protocol: string,
    body: Uint8Array,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<Uint8Array> {
    return this.#net.request(this, { to, protocol, body, signal });
  }

  handle(protocol: string, handler: Handler): void {
    this.handlers.set(protocol, handler);
  }

  openStream(
    to: NodeId,
    protocol: string,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<PeerStream> {
    return this.#net.openStream(this, { to, protocol, signal });
  }

  handleStream(protocol: string, handler: StreamHandler): void {
    this.streamHandlers.set(protocol, handler);
  }

  publish(topic: string, body: Uint8Array): Promise<void> {
    this.#net.publish(this, topic, body);
    return Promise.resolve();
  }

  subscribe(topic: string, listener: Listener): void {
    this.listeners.set(topic, [...(this.listeners.get(topic) ?? []), listener]);
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}

type Call = {
  readonly to: NodeId;
  readonly protocol: string;
  readonly signal: AbortSignal;
};
type Request = Call & { readonly body: Uint8Array };

/**
 * Carries requests, streams and published messages. Links can be cut in one or both directions. The
 * host of a dead process refuses connections immediately, while a powered-off or partitioned host
 * does not respond.
 */
export class SimNetwork {
  conditions: NetworkConditions;
  meter: WireMeter | undefined;
  /** While this is set, publications reach no node. */
  dropsPublications = false;
  readonly sent = { requests: 0, frames: 0, publications: 0, bytes: 0, largestBytes: 0 };
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #trace: (text: () => string) => void;
  readonly #endpoints = new Map<NodeId, Endpoint>();
  readonly #never = new AbortController();
  readonly #streams = new Set<SimStreamPair>();
  /** Powered-off hosts, which cannot refuse connections. */
  readonly #poweredOff = new Set<NodeId>();
  /** Cut links, as `from>to`. */
  readonly #cuts = new Set<string>();

  constructor(options: {
    readonly queue: EventQueue;
    readonly random: Random;
    readonly conditions: NetworkConditions;
    readonly trace: (text: () => string) => void;
  }) {
    this.#queue = options.queue;
    this.#random = options.random;
    this.conditions = options.conditions;
    this.#trace = options.trace;
  }

  join(process: SimProcess, admits: (node: NodeId) => boolean): PeerNetwork {
    const endpoint = new Endpoint(this, process, admits);
    this.#endpoints.set(process.id, endpoint);
    this.#poweredOff.delete(process.id);
    this.#redial(endpoint);
    // The new node dials the others, and they dial it in case that fails.
    for (const other of this.#endpoints.values()) if (other !== endpoint) this.#redial(other);
    return endpoint;
  }

  /** Attaches a second process with a node's id. It can only send requests, in that node's name. */
  attachClone(process: SimProcess): Pick<PeerNetwork, "request"> {
    const endpoint = new Endpoint(this, process, () => true);
    endpoint.isClone = true;
    return endpoint;
  }

  /** Detaches a process that has died, possibly together with its host. */
  leave(id: NodeId, isPoweredOff: boolean): void {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) return;
    this.#endpoints.delete(id);
    if (isPoweredOff) this.#poweredOff.add(id);
    for (const peer of endpoint.links) {
      const other = this.#endpoints.get(peer);
      if (other === undefined) continue;
      const dropLink = () => this.#dropLink(other, endpoint);
      if (isPoweredOff || this.#isCut(id, peer)) this.#queue.after(brokenAfterMs, dropLink);
      else this.#queue.after(this.#delayMs(), dropLink);
    }
    for (const pair of this.#streams) {
      const peer = pair.peerOf(id);
      if (peer === undefined) continue;
      this.#streams.delete(pair);
      const isSilent = isPoweredOff || this.#isCut(id, peer);
      this.#queue.after(isSilent ? brokenAfterMs : this.#delayMs(), () => pair.breakAt(peer));
    }
  }

  /** Drops all traffic from `from` to `to`. */
  cut(from: NodeId, to: NodeId): void {
    this.#cuts.add(`${from}>${to}`);
    this.#queue.after(brokenAfterMs * (0.2 + this.#random.next()), () => {
      const [endpoint, other] = [this.#endpoints.get(from), this.#endpoints.get(to)];
      if (endpoint === undefined || other === undefined || !this.#isCut(from, to)) return;
      this.#dropLink(endpoint, other);
      this.#dropLink(other, endpoint);
    });
  }

  heal(from: NodeId, to: NodeId): void {
    this.#cuts.delete(`${from}>${to}`);
  }

  healAll(): void {
    this.#cuts.clear();
  }

  /** Closes a connection. The peer notices unless the link is cut. */
  unlink(endpoint: Endpoint, peer: NodeId): void {
    const other = this.#endpoints.get(peer);
    this.#breakStreams(endpoint.self, peer);
    if (other !== undefined && !this.#isCut(endpoint.self, peer)) this.#dropLink(other, endpoint);
    if (other !== undefined) this.#dropLink(endpoint, other);
  }

  /** Disconnects peers that are no longer admitted. */
  admissionChanged(id: NodeId): void {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) return;
    if (this.conditions.hasGate) {
      for (const peer of [...endpoint.links])
        if (!endpoint.admits(peer)) this.unlink(endpoint, peer);
    }
    this.#redial(endpoint);
  }

  async request(endpoint: Endpoint, { body, ...call }: Request): Promise<Uint8Array> {
    this.#count(body, "requests");
    this.meter?.countUnary(call.protocol, body);
    return await this.#call(endpoint, call, async (target) => {
      const handler = target.handlers.get(call.protocol);
      if (handler === undefined) throw new Error(`${call.protocol} is not served`);
      const response = await handler(endpoint.self, body, { signal: this.#never.signal });
      this.meter?.countUnary(call.protocol, response);
      for (const { process } of [endpoint, target])
        process.charge("kilobytes", (body.length + response.length) / 1_024);
      return response;
    });
  }

  async openStream(endpoint: Endpoint, call: Call): Promise<PeerStream> {
    const pair = await this.#call(endpoint, call, async (target) => {
      const handler = target.streamHandlers.get(call.protocol);
      if (handler === undefined) throw new Error(`${call.protocol} is not served`);
      const created = new SimStreamPair(endpoint.process, target.process, {
        queue: this.#queue,
        onSend: (frame) => {
          this.#count(frame, "frames");
          this.meter?.count("streams", frame.length);
        },
        delayMs: () => this.#delayMs(),
        isDropped: (from, to) => this.#isCut(from, to) || this.#isLost(),
        timeoutMs: brokenAfterMs,
      });
      this.#streams.add(created);
      this.#forgetEndedStreams();
      const fail = (error: unknown) =>
        created.acceptor.abort(error instanceof Error ? error : new Error(messageOf(error)));
      handler(endpoint.self, created.acceptor).catch(fail);
      const abandon = () => created.acceptor.fail();
      call.signal.addEventListener("abort", abandon, { once: true });
      return { opener: created.opener, abandon };
    });
    call.signal.removeEventListener("abort", pair.abandon);
    return pair.opener;
  }

  /** Runs `serve` on another node and returns its result over the network. */
  #call<Result>(
    endpoint: Endpoint,
    { to, protocol, signal }: Call,
    serve: (target: Endpoint) => Promise<Result>,
  ): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    if (signal.aborted) {
      reject(signal.reason);
      return promise;
    }
    const from = endpoint.self;
    chargeCall(endpoint);
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    /** The response is also subject to cuts, loss and delay. */
    const respond = (settle: () => void) => {
      if (this.#isCut(to, from) || this.#isLost()) {
        this.#trace(() => `${to} -> ${from} response to ${protocol} LOST`);
        return;
      }
      this.#queue.after(this.#delayMs(), () => {
        endpoint.process.dispatch(() => {
          signal.removeEventListener("abort", abort);
          settle();
        });
      });
    };
    if (this.#isCut(from, to) || this.#isLost()) {
      this.#trace(() => `${from} -> ${to} ${protocol} LOST`);
      return promise;
    }
    this.#trace(() => `${from} -> ${to} ${protocol}`);
    this.#queue.after(this.#delayMs(), () => {
      const target = this.#endpoints.get(to);
      if (target === undefined || !this.#accepts(target, from)) {
        const refuse = () => reject(new NetworkError("unreachable", `Node ${to} is unreachable.`));
        if (!this.#poweredOff.has(to)) respond(refuse);
        return;
      }
      target.process.dispatch(() => {
        chargeCall(target);
        this.#link(endpoint, target);
        // Turns a synchronous throw into a rejection.
        const served = (async () => await serve(target))();
        served.then(
          (reply) => respond(() => resolve(reply)),
          (error: unknown) => respond(() => reject(toRemoteError(error))),
        );
      });
    });
    return promise;
  }

  publish(endpoint: Endpoint, topic: string, body: Uint8Array): void {
    this.#count(body, "publications");
    endpoint.process.charge("signatures");
    this.#trace(() => `${endpoint.self} publishes ${body.byteLength} bytes on ${topic}`);
    if (!this.dropsPublications) endpoint.router.publish(topic, body);
  }

  createRouter(endpoint: Endpoint): SimRouter {
    const { self, links, process } = endpoint;
    return new SimRouter({
      self,
      links,
      random: this.#random,
      routerOf: (node) => this.#endpoints.get(node)?.router,
      after: (ms, run) => this.#queue.after(ms, () => process.dispatch(run)),
      transmit: (to, bytes, arrive) => {
        this.meter?.count("gossip", bytes);
        process.charge("messages");
        if (this.#isCut(self, to)) return;
        if (this.#isLost()) return this.#trace(() => `${self} -> ${to} gossipsub LOST`);
        this.#queue.after(this.#delayMs(), () => {
          const peer = this.#endpoints.get(to);
          peer?.process.dispatch(() => {
            peer.process.charge("messages");
            arrive(peer.router);
          });
        });
      },
      deliver: (publication) => this.#deliver(endpoint, publication),
    });
  }

  #deliver(endpoint: Endpoint, { author, topic, body }: Publication): boolean {
    // Gossipsub checks its own signature, but only on the first copy.
    endpoint.process.charge("signatures");
    if (!this.#accepts(endpoint, author)) return false;
    const times = this.#random.next() < this.conditions.duplicateRate ? 2 : 1;
    for (let time = 0; time < times; time += 1) {
      for (const listener of endpoint.listeners.get(topic) ?? []) listener(author, body);
    }
    return true;
  }

  #accepts(endpoint: Endpoint, from: NodeId): boolean {
    return !this.conditions.hasGate || endpoint.admits(from);
  }

  #count(body: Uint8Array, what: "requests" | "frames" | "publications"): void {
    this.sent[what] += 1;
    this.sent.bytes += body.byteLength;
    this.sent.largestBytes = Math.max(this.sent.largestBytes, body.byteLength);
  }

  #isLost(): boolean {
    const { lossRate } = this.conditions;
    return lossRate > 0 && this.#random.next() < lossRate;
  }

  #delayMs(): number {
    return 1 + randomBelow(this.#random, this.conditions.maxDelayMs);
  }

  #isCut(from: NodeId, to: NodeId): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from}>${to}`);
  }

  #breakStreams(a: NodeId, b: NodeId): void {
    for (const pair of this.#streams) {
      if (!pair.isBetween(a, b)) continue;
      pair.breakAt(a);
      if (!this.#isCut(a, b)) this.#queue.after(this.#delayMs(), () => pair.breakAt(b));
    }
  }

  #forgetEndedStreams(): void {
    for (const pair of this.#streams) if (pair.isFinished) this.#streams.delete(pair);
  }

  #dropLink(endpoint: Endpoint, peer: Endpoint): void {
    for (const pair of this.#streams) {
      if (pair.isBetween(endpoint.self, peer.self)) pair.breakAt(endpoint.self);
    }
    if (!endpoint.links.delete(peer.self)) return;
    this.#publishLinks(endpoint);
    this.#redial(endpoint);
  }

  #publishLinks(endpoint: Endpoint): void {
    endpoint.router.repairMesh();
    endpoint.process.dispatch(() => endpoint.connected.set(new Set(endpoint.links)));
  }

  /** Redials missing peers indefinitely, with backoff. */
  #redial(endpoint: Endpoint): void {
    if (endpoint.isRedialling) return;
    endpoint.isRedialling = true;
    const pauseMs = Math.min(redialMaxMs, redialMinMs * 2 ** endpoint.redials);
    const delayMs =
      endpoint.redials === 0 ? this.#delayMs() : pauseMs * (0.5 + this.#random.next());
    this.#queue.after(delayMs, () => {
      endpoint.isRedialling = false;
      if (this.#endpoints.get(endpoint.self) !== endpoint) return;
      const missing = endpoint.process.isPaused ? false : this.#dialMissing(endpoint);
      endpoint.redials = missing ? endpoint.redials + 1 : 0;
      if (missing || endpoint.process.isPaused) this.#redial(endpoint);
    });
  }

  /** Returns whether any link is still missing. */
  #dialMissing(endpoint: Endpoint): boolean {
    const others = [...this.#endpoints.values()].filter(
      (other) => other !== endpoint && endpoint.admits(other.self),
    );
    const missing = others.filter((other) => !endpoint.links.has(other.self));
    const needed = others.length < fullMeshNodes ? missing.length : maxLinks - endpoint.links.size;
    let remaining = needed;
    const start = missing.length === 0 ? 0 : randomBelow(this.#random, missing.length);
    for (const other of [...missing.slice(start), ...missing.slice(0, start)]) {
      if (remaining <= 0) break;
      if (!this.#canLink(endpoint, other)) continue;
      remaining -= 1;
      connect(endpoint, other);
      this.#publishLinks(other);
    }
    if (remaining < needed) this.#publishLinks(endpoint);
    return remaining > 0;
  }

  /** As in production, an on-demand connection stays open, so watchers connect the whole ring. */
  #link(endpoint: Endpoint, other: Endpoint): void {
    if (endpoint.isClone || endpoint.links.has(other.self)) return;
    if (!this.#canLink(endpoint, other)) return;
    connect(endpoint, other);
    this.#publishLinks(endpoint);
    this.#publishLinks(other);
  }

  #canLink(endpoint: Endpoint, other: Endpoint): boolean {
    return (
      !other.process.isPaused &&
      this.#accepts(other, endpoint.self) &&
      !this.#isCut(endpoint.self, other.self) &&
      !this.#isCut(other.self, endpoint.self)
    );
  }
}

function connect(endpoint: Endpoint, other: Endpoint): void {
  endpoint.links.add(other.self);
  other.links.add(endpoint.self);
  for (const { process } of [endpoint, other]) process.charge("connections");
}

/** Each end of a call has a stream, the request and the response. */
function chargeCall({ process }: Endpoint): void {
  process.charge("streams");
  process.charge("messages", 2);
}

/** Converts a handler's error to the one that the caller receives. */
function toRemoteError(error: unknown): NetworkError {
  return new NetworkError("refused", messageOf(error), { remoteCode: codeOf(error) ?? "failed" });
}
