// The direct and indirect ping protocols of the failure detector.

import { type Clock, codeOf, deadline, type NodeId } from "../lib/index.ts";
import { NetworkError, type PeerNetwork } from "../transport/index.ts";
import { type Claim, toClaim } from "./member-table.ts";
import { decodeIndirect, decodePing, encodeGossip, type Ping } from "./message.ts";
import type { GossipTiming } from "./presets.ts";
import { WatchStreams } from "./watch-streams.ts";

const pingProtocol = "/skein/ping/1";
const indirectProtocol = "/skein/indirect-ping/1";

export type ProberOptions = {
  readonly network: PeerNetwork;
  readonly clock: Clock;
  readonly timing: GossipTiming;
  readonly incarnation: () => number;
  readonly slowdown: () => number;
  /** Returns this node's current claim about a member. */
  readonly getClaim: (node: NodeId) => Claim | undefined;
  /** Called when a ping carries a claim that this node is not alive. */
  readonly onClaimAboutSelf: (about: Claim, from: NodeId) => void;
  /** Called for every ping or ack. */
  readonly onContact: (node: NodeId, ping: Ping) => void;
  /** Called when the stream to a watched member breaks, which may mean that its process exited. */
  readonly onBroken: (node: NodeId) => void;
  readonly signal: AbortSignal;
};

/**
 * Result of an indirect probe. `refused` means that the host refused the connection, so the process
 * has exited. `unresponsive` is a timeout or any other failure.
 */
export type IndirectProbeResult = "acked" | "refused" | "unresponsive";

/** `slowdown` multiplies the timeouts of a ping or probe. */
export type ProbeOptions = { readonly slowdown: number; readonly signal: AbortSignal };

/** Whether an attempt was actively refused instead of timing out. */
export function isRefusal(error: unknown): boolean {
  return codeOf(error) === "unreachable";
}

/** Sends and serves direct and indirect pings. */
export class Prober {
  readonly #options: ProberOptions;
  readonly #streams: WatchStreams;

  constructor(options: ProberOptions) {
    this.#options = options;
    const { network, timing, onContact, onBroken } = options;
    this.#streams = new WatchStreams({
      network,
      handlePing: (from, ping) => this.#handlePing(from, ping),
      onAck: (from, ack) => onContact(from, decodePing(ack)),
      onBroken,
      signal: options.signal,
    });
    network.handle(pingProtocol, async (from, body) => this.#handlePing(from, body));
    network.handle(indirectProtocol, async (_, body, { signal }) => {
      const { target, slowdown = 1 } = decodeIndirect(body);
      // Shorter than the caller's timeout, because only a timely nack confirms a failure.
      await this.pingOnce(target, { timeoutMs: timing.helperPingTimeoutMs * slowdown, signal });
      return new Uint8Array();
    });
  }

  /** Pings a watched member over its stream. @throws if the member does not respond in time. */
  async ping(node: NodeId, { slowdown, signal }: ProbeOptions): Promise<void> {
    const { clock, timing } = this.#options;
    using bounded = deadline(clock, { timeoutMs: timing.pingTimeoutMs * slowdown, signal });
    await this.#streams.ping(node, this.#encodePing(node), bounded.signal);
  }

  /** Pings any member with a single request. @throws if the member does not respond in time. */
  async pingOnce(
    node: NodeId,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<void> {
    const { network, clock, onContact } = this.#options;
    using bounded = deadline(clock, { timeoutMs, signal });
    const ack = await network.request(node, pingProtocol, this.#encodePing(node), bounded);
    onContact(node, decodePing(ack));
  }

  /** Whether a stream is open, so that the member's exit would be noticed immediately. */
  hasOpenStream(node: NodeId): boolean {
    return this.#streams.hasOpenStream(node);
  }

  /** Closes the stream to a member that is no longer watched. */
  release(node: NodeId): void {
    this.#streams.release(node);
  }

  #encodePing(node: NodeId): Uint8Array {
    const entry = this.#options.getClaim(node);
    const about = entry?.status === "alive" ? undefined : entry;
    return encodeGossip({
      ...this.#describeSelf(),
      ...(about === undefined ? {} : { about: toClaim(about) }),
    });
  }

  #handlePing(from: NodeId, body: Uint8Array): Uint8Array {
    const { onClaimAboutSelf, onContact } = this.#options;
    const ping = decodePing(body);
    if (ping.about !== undefined) onClaimAboutSelf(ping.about, from);
    onContact(from, ping);
    return encodeGossip(this.#describeSelf());
  }

  #describeSelf(): Ping {
    const slowdown = this.#options.slowdown();
    return { incarnation: this.#options.incarnation(), ...(slowdown > 1 && { slowdown }) };
  }

  /** Probes `target` through `helper`. Returns undefined if the helper does not respond. */
  async indirectPing(
    helper: NodeId,
    target: NodeId,
    { slowdown, signal }: ProbeOptions,
  ): Promise<IndirectProbeResult | undefined> {
    const { network, clock, timing } = this.#options;
    using bounded = deadline(clock, { timeoutMs: timing.indirectTimeoutMs * slowdown, signal });
    try {
      const body = encodeGossip({ target, slowdown });
      await network.request(helper, indirectProtocol, body, { signal: bounded.signal });
      return "acked";
    } catch (error) {
      if (!(error instanceof NetworkError) || error.code !== "refused") return undefined;
      return error.remoteCode === "unreachable" ? "refused" : "unresponsive";
    }
  }
}
