import type { TLSSocket } from "node:tls";
import { backoffMs } from "../../../lib/index.ts";
import type { ConnectionFailure, NodeRoute, ServiceConnection } from "../../discovery/index.ts";
import { frameKinds } from "../../mesh-frames.ts";
import {
  connectTimeoutMs,
  peerIdleMs,
  probePauseMaxMs,
  probePauseMs,
  probesMax,
  tunnelTimeoutMs,
} from "../limits.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";
import { type BulkLinkBudget, BulkLinkPool } from "./bulk-links.ts";
import { MeshLink, type MeshStream } from "./link.ts";
import { type OpenStreamOptions, openMeshStream } from "./open-stream.ts";

/**
 * Manages the outbound mesh links to one node, with a circuit breaker. After a timeout, new streams
 * fail fast until a link answers a ping: either the old link, whose streams are kept, or a probe.
 * Probes dial again, since after a long partition TCP retransmits only every several seconds.
 */
export class MeshPeer {
  readonly route: NodeRoute;
  readonly #dial: () => Promise<TLSSocket>;
  readonly #bulkLinks: BulkLinkPool;
  /** All shared links. Those other than `#current` close after their last stream. */
  readonly #links = new Set<MeshLink>();
  #current: MeshLink | undefined;
  /** Streams that wait for a link's first pong. */
  readonly #waiting = new Set<() => void>();
  #dials = 0;
  /** Set while the node is considered unreachable. */
  #probeTimer: NodeJS.Timeout | undefined;
  #usedAtMs = 0;
  #isDisposed = false;

  constructor(route: NodeRoute, dial: () => Promise<TLSSocket>, budget: BulkLinkBudget) {
    this.route = route;
    this.#dial = dial;
    this.#bulkLinks = new BulkLinkPool(dial, budget);
  }

  async openStream<S extends MeshStream>(
    connection: ServiceConnection,
    createStream: OpenStreamOptions<S>["createStream"],
  ): Promise<S | ConnectionFailure> {
    this.#usedAtMs = performance.now();
    const request = { kind: frameKinds.open, payload: Buffer.from(JSON.stringify(connection)) };
    const options = { request, createStream, timeoutMs: connectTimeoutMs };
    // A partition may have healed unnoticed. A new link detects that sooner than a stalled one.
    if (this.#current?.isStalled === true) this.#current = undefined;
    const known = this.#current;
    if (known !== undefined) {
      const result = await this.#openOn(known, options);
      // A closed link may mean that the peer's proxy restarted, so try the new one.
      if (result !== "unreachable" || !known.isClosed) return result;
    }
    if (this.#isDisposed || this.#probeTimer !== undefined) return "unreachable";
    if (this.#current === undefined) await this.#awaitLink();
    return this.#current === undefined ? "unreachable" : this.#openOn(this.#current, options);
  }

  /** Closes unused links. Returns false once the peer can be dropped. */
  sweep(nowMs: number): boolean {
    const isIdle = nowMs - this.#usedAtMs >= peerIdleMs;
    if (isIdle && this.#current?.isEmpty === true) this.#current = undefined;
    for (const link of this.#links) {
      link.sweep(nowMs);
      const isSpare = link !== this.#current && (isIdle || this.#current !== undefined);
      if (isSpare && link.isEmpty) link.end();
    }
    this.#bulkLinks.sweep(nowMs);
    return !isIdle || this.#links.size > 0 || !this.#bulkLinks.isEmpty;
  }

  suspect(): void {
    for (const link of this.#links) link.suspect();
    this.#bulkLinks.suspect();
  }

  /** Resets all streams. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#stopProbing();
    for (const link of this.#links) link.destroy();
    this.#bulkLinks[Symbol.dispose]();
    this.#wake();
  }

  async #openOn<S extends MeshStream>(
    link: MeshLink,
    options: OpenStreamOptions<S>,
  ): Promise<S | ConnectionFailure> {
    if (link.isFull) return "absent";
    const opening = openMeshStream(link, options);
    if (!link.canOpenStreams) this.#current = undefined;
    const result = await opening;
    if (result === "unreachable" && link === this.#current) {
      this.#current = undefined;
      this.#recordFailure();
    }
    return result;
  }

  async #awaitLink(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.#waiting.size === 0) void this.#connect();
    this.#waiting.add(resolve);
    const timer = setPeerTimeout(() => this.#recordFailure(), connectTimeoutMs);
    await promise;
    clearTimeout(timer);
  }

  async #connect(): Promise<void> {
    this.#dials += 1;
    const socket = await this.#dial().catch(() => undefined);
    if (this.#isDisposed || this.#current !== undefined) socket?.destroy();
    else if (socket === undefined || !(await this.#verify(socket))) this.#recordFailure();
    this.#dials -= 1;
  }

  /**
   * Pings a new link, since a TLS 1.3 handshake completes before the peer has verified the client.
   */
  #verify(socket: TLSSocket): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const link: MeshLink = new MeshLink(socket, {
      onMoveRequest: (id) => void this.#bulkLinks.move(link, id),
      onPong: () => {
        this.#adopt(link);
        resolve(true);
      },
      onDrain: () => {
        if (link === this.#current) this.#current = undefined;
      },
      onClose: () => {
        this.#links.delete(link);
        if (link === this.#current) this.#current = undefined;
        resolve(false);
      },
    });
    this.#links.add(link);
    link.ping();
    const timer = setPeerTimeout(() => link.destroy(), tunnelTimeoutMs);
    return promise.finally(() => clearTimeout(timer));
  }

  #adopt(link: MeshLink): void {
    if (!link.canOpenStreams) return;
    this.#current ??= link;
    this.#stopProbing();
    this.#wake();
  }

  #recordFailure(): void {
    if (this.#isDisposed || this.#current !== undefined) return;
    if (this.#probeTimer === undefined) this.#scheduleProbe(0);
    this.#wake();
  }

  /** Probes overlap, since TCP takes a second to retransmit a lost SYN. */
  #scheduleProbe(retry: number): void {
    const probe = () => {
      this.#scheduleProbe(retry + 1);
      if (this.#dials < probesMax) void this.#connect();
    };
    this.#probeTimer = setTimeout(
      probe,
      backoffMs(retry, { initialMs: probePauseMs, maxMs: probePauseMaxMs }),
    );
  }

  #stopProbing(): void {
    clearTimeout(this.#probeTimer);
    this.#probeTimer = undefined;
  }

  #wake(): void {
    for (const wake of this.#waiting) wake();
    this.#waiting.clear();
  }
}
