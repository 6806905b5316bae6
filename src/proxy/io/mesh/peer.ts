import type { TLSSocket } from "node:tls";
import { backoffMs } from "../../../lib/index.ts";
import type { CallFailure, NodeRoute } from "../../discovery/index.ts";
import {
  connectTimeoutMs,
  peerIdleMs,
  probePauseMaxMs,
  probePauseMs,
  probesMax,
  tunnelTimeoutMs,
} from "../limits.ts";
import { Link, type Stream } from "./link.ts";
import { type Placing, placeCall } from "./place-call.ts";

/**
 * Another node, by one route, as its callers see it. Once it has failed to answer, calls fail at
 * once until a link answers a ping: the old one, whose streams are kept, or that of a probe. Probes
 * dial anew, for after a long cut TCP waits many seconds before it tries the old connection again.
 */
export class Peer {
  readonly route: NodeRoute;
  readonly #dial: () => Promise<TLSSocket>;
  /** The one that takes new calls is among them; the others end with their last stream. */
  readonly #links = new Set<Link>();
  #current: Link | undefined;
  /** Calls that wait for the first answer of a link. */
  readonly #waiting = new Set<() => void>();
  #dials = 0;
  /** Set as long as the node counts as unreachable. */
  #probeTimer: NodeJS.Timeout | undefined;
  #calledAtMs = 0;
  #isDisposed = false;

  constructor(route: NodeRoute, dial: () => Promise<TLSSocket>) {
    this.route = route;
    this.#dial = dial;
  }

  async call<S extends Stream>(
    call: Placing<S>["call"],
    join: Placing<S>["join"],
  ): Promise<S | CallFailure> {
    this.#calledAtMs = performance.now();
    const placing = { call, join, deadlineMs: this.#calledAtMs + connectTimeoutMs };
    // A cut that no call has met may be over: a new link finds that out, and this one would not.
    if (this.#current?.isStalled === true) this.#current = undefined;
    const known = this.#current;
    if (known !== undefined) {
      const answer = await this.#place(known, placing);
      // That the other proxy has restarted may show only now, and the new one deserves a try.
      if (answer !== "unreachable" || !known.isClosed) return answer;
    }
    if (this.#isDisposed || this.#probeTimer !== undefined) return "unreachable";
    if (this.#current === undefined) await this.#awaitLink(placing.deadlineMs);
    return this.#current === undefined ? "unreachable" : this.#place(this.#current, placing);
  }

  /** False when nothing is left of it that is worth keeping. */
  sweep(nowMs: number): boolean {
    const isIdle = nowMs - this.#calledAtMs >= peerIdleMs;
    if (isIdle && this.#current?.isEmpty === true) this.#current = undefined;
    for (const link of this.#links) {
      link.sweep(nowMs);
      const isSpare = link !== this.#current && (isIdle || this.#current !== undefined);
      if (isSpare && link.isEmpty) link.end();
    }
    return !isIdle || this.#links.size > 0;
  }

  doubt(): void {
    for (const link of this.#links) link.doubt();
  }

  /** Resets all calls. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#stopProbing();
    for (const link of this.#links) link.cut();
    this.#wake();
  }

  async #place<S extends Stream>(link: Link, placing: Placing<S>): Promise<S | CallFailure> {
    if (link.isFull) return "absent";
    const answering = placeCall(link, placing);
    if (!link.takesCalls) this.#current = undefined;
    const answer = await answering;
    if (answer === "unreachable" && link === this.#current) {
      this.#current = undefined;
      this.#noteFailure();
    }
    return answer;
  }

  async #awaitLink(deadlineMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.#waiting.size === 0) void this.#connect();
    this.#waiting.add(resolve);
    const timer = setTimeout(
      () => this.#noteFailure(),
      Math.min(Math.max(1, deadlineMs - performance.now()), connectTimeoutMs),
    );
    await promise;
    clearTimeout(timer);
  }

  async #connect(): Promise<void> {
    this.#dials += 1;
    const socket = await this.#dial().catch(() => undefined);
    if (this.#isDisposed || this.#current !== undefined) socket?.destroy();
    else if (socket === undefined || !(await this.#greet(socket))) this.#noteFailure();
    this.#dials -= 1;
  }

  /** Whether it answers: in TLS 1.3 the handshake is over before the other side has judged us. */
  #greet(socket: TLSSocket): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const link: Link = new Link(socket, {
      onPong: () => {
        this.#adopt(link);
        resolve(true);
      },
      onClose: () => {
        this.#links.delete(link);
        if (link === this.#current) this.#current = undefined;
        resolve(false);
      },
    });
    this.#links.add(link);
    link.ping();
    const timer = setTimeout(() => link.cut(), tunnelTimeoutMs);
    return promise.finally(() => clearTimeout(timer));
  }

  #adopt(link: Link): void {
    if (!link.takesCalls) return;
    this.#current ??= link;
    this.#stopProbing();
    this.#wake();
  }

  #noteFailure(): void {
    if (this.#isDisposed || this.#current !== undefined) return;
    if (this.#probeTimer === undefined) this.#scheduleProbe(0);
    this.#wake();
  }

  /** Probes overlap: one whose first packet was lost would not send another for a second. */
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
