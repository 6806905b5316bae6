/**
 * Moves an open stream from the shared link to a bulk link, without pausing it:
 *
 * 1. The dialling side sends `join` on the bulk link, and the accepting side replies `opened`.
 *    Up to here, a failure leaves the stream where it is.
 * 2. The dialling side sends `moved` on the shared link, and all further frames on the bulk link.
 * 3. The accepting side does the same when it receives `moved`.
 *
 * Each side holds back what arrives on the bulk link, even a reset, until it has received `moved`.
 */

import { backoffMs } from "../../../lib/index.ts";
import { frameCost } from "../../flow-control.ts";
import { type FrameKind, frameKinds, type MeshFrame } from "../../mesh-frames.ts";
import { moveBackoff } from "../limits.ts";
import type { MeshLink, MeshStream } from "./link.ts";

/** The stream's id on one link. */
type Leg = { readonly link: MeshLink; readonly id: number };
type BulkLeg = Leg & { readonly held: MeshFrame[]; heldBytes: number; isReset: boolean };

export abstract class MovableStream implements MeshStream {
  /** Undefined once the peer has moved. */
  #shared: Leg | undefined;
  #bulk: BulkLeg | undefined;
  #sending: Leg;
  #moveRequests = 0;
  #nextRequestAtMs = 0;

  constructor(link: MeshLink, id: number) {
    this.#shared = { link, id };
    this.#sending = this.#shared;
  }

  /** Handles the peer's frames in order. Returns false if the frame violates the protocol. */
  protected abstract receive(frame: MeshFrame): boolean;
  /** The peer reset the stream, or a link that it needs has closed. */
  protected abstract abort(): void;
  /** The most that the peer may send ahead. Undefined if its frames need no ordering. */
  protected abstract get heldMaxBytes(): number | undefined;

  /** Whether no move is under way or complete. An abandoned `join` does not count. */
  get canMove(): boolean {
    const bulk = this.#bulk;
    return !this.hasMoved && (bulk === undefined || (bulk.isReset && bulk.held.length === 0));
  }

  /** Adds a bulk link, and returns the receiver to attach to it. */
  join(link: MeshLink, id: number): MeshStream {
    const bulk: BulkLeg = { link, id, held: [], heldBytes: 0, isReset: false };
    this.#bulk = bulk;
    return {
      onFrame: (frame) =>
        this.#shared === undefined ? this.receive(frame) : this.#hold(bulk, frame),
      onReset: () => {
        bulk.isReset = true;
        if (this.#shared === undefined) this.abort();
      },
    };
  }

  /** Sends all further frames on the bulk link. */
  switchLink(): void {
    if (this.#bulk === undefined || this.hasMoved) return;
    this.sendFrame(frameKinds.moved);
    this.#sending = this.#bulk;
  }

  onFrame(frame: MeshFrame): boolean {
    return frame.kind === frameKinds.moved ? this.#onPeerMoved() : this.receive(frame);
  }

  onReset(): void {
    this.detach(frameKinds.reset);
    this.abort();
  }

  /** The link that this side sends on. */
  protected get link(): MeshLink {
    return this.#sending.link;
  }

  protected get hasMoved(): boolean {
    return this.#sending === this.#bulk;
  }

  protected sendFrame(kind: FrameKind, payload?: Uint8Array, onSent?: () => void): boolean {
    return this.#sending.link.send(kind, this.#sending.id, payload, onSent);
  }

  /** May be called often: requests are repeated with backoff until one succeeds. */
  protected requestMove(): void {
    if (!this.canMove || performance.now() < this.#nextRequestAtMs) return;
    this.#nextRequestAtMs = performance.now() + backoffMs(this.#moveRequests, moveBackoff);
    this.#moveRequests += 1;
    this.link.requestMove(this.#sending.id);
  }

  /** Leaves both links. `finalFrame` follows the data that was sent. */
  protected detach(finalFrame?: FrameKind): void {
    this.link.detach(this.#sending.id, finalFrame);
    this.#shared?.link.detach(this.#shared.id);
    this.#bulk?.link.detach(this.#bulk.id);
  }

  #hold(bulk: BulkLeg, frame: MeshFrame): boolean {
    const { heldMaxBytes } = this;
    if (heldMaxBytes === undefined || frame.kind === frameKinds.credit) return this.receive(frame);
    bulk.held.push({ ...frame, payload: new Uint8Array(frame.payload) });
    bulk.heldBytes += frameCost(frame.payload.length);
    return bulk.heldBytes <= heldMaxBytes;
  }

  #onPeerMoved(): boolean {
    const bulk = this.#bulk;
    if (bulk === undefined) return false;
    this.switchLink();
    this.#shared?.link.detach(this.#shared.id);
    this.#shared = undefined;
    const isValid = bulk.held.splice(0).every((frame) => this.receive(frame));
    if (bulk.isReset || !isValid) this.onReset();
    return isValid;
  }
}
