// The pool of bulk links to one node. Each has its own TCP congestion window and send queue.

import type { TLSSocket } from "node:tls";
import { backoffMs } from "../../../lib/index.ts";
import { encodeJoin, frameKinds } from "../../mesh-frames.ts";
import { bulkLinkIdleMs, bulkLinksPerPeerMax, moveBackoff, tunnelTimeoutMs } from "../limits.ts";
import { MeshLink, type MeshStream } from "./link.ts";
import { MovableStream } from "./movable-stream.ts";
import { openMeshStream } from "./open-stream.ts";

/** The number of bulk links that may still be dialled, shared by all pools. */
export type BulkLinkBudget = { spareLinks: number };

const discardingStream: MeshStream = { onFrame: () => true, onReset: () => undefined };

export class BulkLinkPool implements Disposable {
  readonly #dial: () => Promise<TLSSocket>;
  readonly #budget: BulkLinkBudget;
  /** Each link, and when it was last in use. */
  readonly #links = new Map<MeshLink, number>();
  readonly #moving = new Set<MovableStream>();
  #dials = 0;
  #failures = 0;
  #nextDialAtMs = 0;
  #isDisposed = false;

  constructor(dial: () => Promise<TLSSocket>, budget: BulkLinkBudget) {
    this.#dial = dial;
    this.#budget = budget;
  }

  get isEmpty(): boolean {
    return this.#links.size === 0;
  }

  /**
   * Moves a stream to an empty link or a new one, or else to the link with the fewest streams.
   * Never rejects: after a failure, the stream continues on the shared link.
   */
  async move(shared: MeshLink, id: number): Promise<void> {
    const stream = shared.get(id);
    if (!(stream instanceof MovableStream && stream.canMove) || this.#moving.has(stream)) return;
    this.#moving.add(stream);
    const known = this.#findLeastUsed();
    const link = known?.streamCount !== 0 && this.#canDial ? await this.#connect() : known;
    if (link !== undefined) await this.#join(link, stream, { shared, id });
    this.#moving.delete(stream);
  }

  sweep(nowMs: number): void {
    for (const [link, usedAtMs] of this.#links) {
      if (!link.isEmpty) this.#links.set(link, nowMs);
      else if (nowMs - usedAtMs >= bulkLinkIdleMs) link.end();
      link.sweep(nowMs);
    }
  }

  suspect(): void {
    for (const link of this.#links.keys()) link.suspect();
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const link of this.#links.keys()) link.destroy();
  }

  get #canDial(): boolean {
    return this.#links.size + this.#dials < bulkLinksPerPeerMax && this.#budget.spareLinks > 0;
  }

  #findLeastUsed(): MeshLink | undefined {
    let best: MeshLink | undefined;
    for (const link of this.#links.keys()) {
      if (!link.canOpenStreams || link.isFull || link.isStalled) continue;
      if (best === undefined || link.streamCount < best.streamCount) best = link;
    }
    return best;
  }

  async #connect(): Promise<MeshLink | undefined> {
    if (performance.now() < this.#nextDialAtMs) return undefined;
    this.#dials += 1;
    this.#budget.spareLinks -= 1;
    const socket = await this.#dial().catch(() => undefined);
    this.#dials -= 1;
    if (socket === undefined || this.#isDisposed) {
      socket?.destroy();
      this.#budget.spareLinks += 1;
      this.#recordFailure(performance.now());
      return undefined;
    }
    this.#failures = 0;
    const link: MeshLink = new MeshLink(socket, {
      onClose: () => {
        this.#links.delete(link);
        this.#budget.spareLinks += 1;
      },
    });
    this.#links.set(link, performance.now());
    return link;
  }

  /** Dials that fail together count once. */
  #recordFailure(nowMs: number): void {
    if (nowMs < this.#nextDialAtMs) return;
    this.#nextDialAtMs = nowMs + backoffMs(this.#failures, moveBackoff);
    this.#failures += 1;
  }

  async #join(
    link: MeshLink,
    stream: MovableStream,
    { shared, id }: { readonly shared: MeshLink; readonly id: number },
  ): Promise<void> {
    if (shared.id === undefined || link.id === undefined || !shared.has(id)) return;
    this.#links.set(link, performance.now());
    const bulkId = link.lastId + 1;
    const result = await openMeshStream(link, {
      request: { kind: frameKinds.join, payload: encodeJoin(shared.id, id) },
      timeoutMs: tunnelTimeoutMs,
      createStream: () => (shared.has(id) ? stream.join(link, bulkId) : discardingStream),
    });
    if (typeof result === "string") return;
    // The stream may have ended meanwhile.
    if (shared.has(id)) stream.switchLink();
    else link.detach(bulkId, frameKinds.reset);
  }
}
