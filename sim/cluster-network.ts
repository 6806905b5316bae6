// The simulated network for whole nodes: gossip traffic plus a Raft transport.

import { type NodeId, type Random, randomBelow } from "../src/lib/index.ts";
import type { PeerMessage, RaftTransport } from "../src/raft/index.ts";
import { encodeRaftFrame, encodeRaftMessage } from "../src/raft/message-codec.ts";
import { NetworkError, type PeerNetwork, type PeerStream } from "../src/transport/index.ts";
import { type MemoryStreamPair, memoryStreamPair } from "../src/transport/memory-stream.ts";
import type { EventQueue } from "./event-queue.ts";
import { type NetworkConditions, SimNetwork } from "./gossip/network.ts";
import type { SimProcess } from "./gossip/process.ts";
import type { WireMeter } from "./wire-meter.ts";

const proposeProtocol = "/skein/propose/1";
/** Simulated TCP retransmission delay. */
const resendMs = 300;
/** Simulated TCP timeout of a half-open connection. */
const brokenAfterMs = 15_000;

type Stream = { readonly ends: readonly [SimProcess, SimProcess]; readonly pair: MemoryStreamPair };

type Sent = {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly messages: readonly PeerMessage[];
};

/** The handlers that one process has registered. */
type Handlers = {
  readonly process: SimProcess;
  onMessages: (from: NodeId, messages: readonly PeerMessage[]) => void;
  onStream: (from: NodeId, stream: PeerStream) => Promise<void>;
};

export type SimClusterNetworkOptions = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly conditions: NetworkConditions;
  readonly trace: (text: () => string) => void;
};

/** Duplication and reordering of Raft messages, in addition to loss and delay. */
export type Disorder = {
  readonly duplicateRate: number;
  /** Probability that a message arrives long after later ones. */
  readonly lateRate: number;
  readonly maxLateMs: number;
};

/** Extends the gossip simulation's network with Raft messages and streams. */
export class SimClusterNetwork {
  readonly #options: SimClusterNetworkOptions;
  readonly #gossip: SimNetwork;
  readonly #served = new Map<NodeId, Handlers>();
  readonly #arrivals = new Map<string, number>();
  readonly #cuts = new Set<string>();
  disorder: Disorder | undefined;
  /** Sees all Raft messages as they are sent, also those that get lost. */
  onSend: ((from: SimProcess, messages: readonly PeerMessage[]) => void) | undefined;
  #streams = new Set<Stream>();

  constructor(options: SimClusterNetworkOptions) {
    this.#options = options;
    this.#gossip = new SimNetwork({ ...options, trace: () => undefined });
  }

  get conditions(): NetworkConditions {
    return this.#gossip.conditions;
  }

  set conditions(conditions: NetworkConditions) {
    this.#gossip.conditions = conditions;
  }

  set meter(meter: WireMeter) {
    this.#gossip.meter = meter;
  }

  get requests(): number {
    return this.#gossip.sent.requests;
  }

  join(process: SimProcess, admits: (node: NodeId) => boolean): PeerNetwork {
    return this.#gossip.join(process, admits);
  }

  attachClone(process: SimProcess): Pick<PeerNetwork, "request"> {
    return this.#gossip.attachClone(process);
  }

  admissionChanged(id: NodeId): void {
    this.#gossip.admissionChanged(id);
  }

  leave(process: SimProcess, isPoweredOff: boolean): void {
    if (this.#served.get(process.id)?.process === process) this.#served.delete(process.id);
    this.#gossip.leave(process.id, isPoweredOff);
    for (const stream of this.#streams) {
      if (!stream.ends.includes(process)) continue;
      this.#breakIn(isPoweredOff ? brokenAfterMs : this.#delayMs(), stream);
    }
  }

  cut(from: NodeId, to: NodeId): void {
    this.#gossip.cut(from, to);
    this.#cuts.add(`${from}>${to}`);
    for (const stream of this.#streams) {
      const ids = stream.ends.map(({ id }) => id);
      if (!ids.includes(from) || !ids.includes(to)) continue;
      this.#breakIn(brokenAfterMs * (0.2 + this.#options.random.next()), stream, () =>
        this.#isCut(from, to),
      );
    }
  }

  heal(from: NodeId, to: NodeId): void {
    this.#gossip.heal(from, to);
    this.#cuts.delete(`${from}>${to}`);
  }

  healAll(): void {
    this.#gossip.healAll();
    this.#cuts.clear();
  }

  isCut(a: NodeId, b: NodeId): boolean {
    return this.#isCut(a, b) || this.#isCut(b, a);
  }

  /** Creates the Raft transport of one process. */
  transport(process: SimProcess, network: PeerNetwork): RaftTransport {
    const served: Handlers = {
      process,
      onMessages: () => undefined,
      onStream: () => Promise.reject(new NetworkError("refused", "No handler is registered yet.")),
    };
    this.#served.set(process.id, served);
    return {
      send: (to, messages) => this.#send(process, to, messages),
      onMessages: (listener) => {
        served.onMessages = listener;
      },
      onDisconnect: (listener) => {
        let before = network.connected.get();
        network.connected.subscribe(() => {
          const now = network.connected.get();
          const gone = [...before].filter((node) => !now.has(node));
          before = now;
          for (const node of gone) listener(node);
        });
      },
      request: (to, body, { signal }) => network.request(to, proposeProtocol, body, { signal }),
      onRequest: (handler) => network.handle(proposeProtocol, handler),
      openStream: (to) => this.#open(process, to),
      onStream: (handler) => {
        served.onStream = handler;
      },
    };
  }

  /** Delivers in order unless `disorder` is set. Messages on a cut link are lost. */
  #send(process: SimProcess, to: NodeId, messages: readonly PeerMessage[]): void {
    const { queue, random } = this.#options;
    const from = process.id;
    this.onSend?.(process, messages);
    this.#gossip.meter?.count("raft", encodeRaftFrame(messages.map(encodeRaftMessage)).length);
    if (this.#isCut(from, to) || random.next() < this.conditions.lossRate) return;
    const link = `${from}>${to}`;
    const at = Math.max(queue.now + this.#delayMs(), this.#arrivals.get(link) ?? 0);
    const isLate = this.disorder !== undefined && random.next() < this.disorder.lateRate;
    if (!isLate) this.#arrivals.set(link, at);
    const lateMs = isLate ? this.#lateMs() : 0;
    this.#deliver({ from, to, messages }, at - queue.now + lateMs);
    if (this.disorder === undefined || random.next() >= this.disorder.duplicateRate) return;
    this.#deliver({ from, to, messages }, at - queue.now + this.#lateMs());
  }

  #lateMs(): number {
    return 1 + randomBelow(this.#options.random, this.disorder?.maxLateMs ?? 1);
  }

  #deliver({ from, to, messages }: Sent, afterMs: number): void {
    this.#options.queue.after(afterMs, () => {
      const served = this.#served.get(to);
      if (served === undefined || this.#isCut(from, to)) return;
      served.process.dispatch(() => served.onMessages(from, messages));
    });
  }

  #open(process: SimProcess, to: NodeId): Promise<PeerStream> {
    const { promise, resolve, reject } = Promise.withResolvers<PeerStream>();
    const { queue } = this.#options;
    const from = process.id;
    queue.after(this.#delayMs(), () => {
      const served = this.#served.get(to);
      if (served === undefined || this.isCut(from, to)) {
        queue.after(this.isCut(from, to) ? resendMs * 10 : this.#delayMs(), () =>
          process.dispatch(() =>
            reject(new NetworkError("unreachable", `Node ${to} is unreachable.`)),
          ),
        );
        return;
      }
      const ends = new Map([
        [from, process],
        [to, served.process],
      ]);
      const pair = memoryStreamPair(from, to, (sender, receiver) =>
        this.#transit(ends.get(sender) ?? process, ends.get(receiver) ?? process),
      );
      const stream: Stream = { ends: [process, served.process], pair };
      this.#streams.add(stream);
      served.process.dispatch(() => {
        served.onStream(from, this.#metered(pair.acceptor)).catch((error: unknown) => {
          pair.acceptor.abort(error instanceof Error ? error : new Error(String(error)));
        });
      });
      process.dispatch(() => resolve(this.#metered(pair.opener)));
    });
    return promise;
  }

  #metered(stream: PeerStream): PeerStream {
    return {
      send: (frame, options) => {
        this.#gossip.meter?.count("raft", frame.length);
        return stream.send(frame, options);
      },
      frames: () => stream.frames(),
      close: (options) => stream.close(options),
      abort: (reason) => stream.abort(reason),
    };
  }

  /** Resolves when a frame arrives. It is retransmitted for as long as the link is cut. */
  #transit(from: SimProcess, to: SimProcess): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const attempt = () => {
      if (!from.isUp || !to.isUp) return;
      if (this.#isCut(from.id, to.id)) this.#options.queue.after(resendMs, attempt);
      else to.dispatch(resolve);
    };
    const { random } = this.#options;
    const resent = random.next() < this.conditions.lossRate ? resendMs : 0;
    this.#options.queue.after(this.#delayMs() + resent, attempt);
    return promise;
  }

  #breakIn(ms: number, stream: Stream, shouldBreak: () => boolean = () => true): void {
    this.#options.queue.after(ms, () => {
      if (!this.#streams.has(stream) || !shouldBreak()) return;
      this.#streams.delete(stream);
      const failure = new NetworkError("unreachable", "The connection broke.");
      const fail = () => stream.pair.fail(failure);
      const [opener, acceptor] = stream.ends;
      if (opener.isUp) opener.dispatch(fail);
      else acceptor.dispatch(fail);
    });
  }

  #delayMs(): number {
    return 1 + randomBelow(this.#options.random, this.conditions.maxDelayMs);
  }

  #isCut(from: NodeId, to: NodeId): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from}>${to}`);
  }
}
