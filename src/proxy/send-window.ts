/**
 * Limits the unacknowledged bytes on a mesh link to little more than the path holds. Any excess
 * would wait in the kernel, where no other stream can overtake it, and Node.js cannot set
 * `TCP_NOTSENT_LOWAT`.
 *
 * The sender puts checkpoints between its data, and the peer acknowledges them in order. As in FAST
 * TCP, each round trip scales the window by the ratio of the target delay to the measured delay.
 */

const initialBytes = 65_536;
const maxBytes = 4 * 1_048_576;
/** A link that is this fast empties any backlog quickly. It saves CPU by going without a window. */
const fastLink = { bytes: 2 * maxBytes, withinMs: 200, exemptMs: 1_000 } as const;
const wan = { minBytes: 16_384, checkpointsPerWindow: 16 } as const;
/** On a path this short, delay comes from busy CPUs, and a tight window would only idle them. */
const lanRoundTripMs = 2;
const lan = { minBytes: 524_288, checkpointsPerWindow: 2 } as const;
/** The tolerated queueing delay: a share of the base round trip, but at least `minMs`. */
const queueing = { share: 0.25, minMs: 25 } as const;
/** As in BBR, the link is drained this often to measure the base round trip, since paths change. */
const baseLifetimeMs = 10_000;

export class SendWindow {
  readonly #sendCheckpoint: () => void;
  readonly #checkpoints: { readonly bytes: number; readonly sentAtMs: number }[] = [];
  #size = initialBytes;
  /** Counts only bytes before a checkpoint, so a full window always has an `ack` to wait for. */
  #inFlight = 0;
  #sinceCheckpoint = 0;
  #baseRoundTripMs = Number.POSITIVE_INFINITY;
  #baseExpiresAtMs = Number.NEGATIVE_INFINITY;
  #sample = { bytes: 0, sinceMs: Number.NEGATIVE_INFINITY };
  #exemptUntilMs = Number.NEGATIVE_INFINITY;

  constructor(sendCheckpoint: () => void) {
    this.#sendCheckpoint = sendCheckpoint;
  }

  get sizeBytes(): number {
    return this.#size;
  }

  /** Returns how many bytes may be sent now. Begins a measurement of the path if one is due. */
  poll(nowMs: number): number {
    if (nowMs < this.#exemptUntilMs) return Number.POSITIVE_INFINITY;
    if (nowMs >= this.#baseExpiresAtMs) {
      if (this.#checkpoints.length > 0) return 0;
      this.#baseRoundTripMs = Number.POSITIVE_INFINITY;
      this.#baseExpiresAtMs = nowMs + baseLifetimeMs;
      this.#addCheckpoint(nowMs);
    }
    return Math.max(0, this.#size - this.#inFlight);
  }

  recordSent(bytes: number, nowMs: number): void {
    this.#sampleRate(bytes, nowMs);
    if (nowMs < this.#exemptUntilMs) return;
    this.#sinceCheckpoint += bytes;
    if (this.#sinceCheckpoint * this.#tuning.checkpointsPerWindow >= this.#size)
      this.#addCheckpoint(nowMs);
  }

  /** Returns false if no checkpoint was outstanding. */
  recordAck(nowMs: number): boolean {
    const checkpoint = this.#checkpoints.shift();
    if (checkpoint === undefined) return false;
    const roundTripMs = nowMs - checkpoint.sentAtMs;
    const baseMs = Math.min(this.#baseRoundTripMs, roundTripMs);
    const targetMs = baseMs + Math.max(queueing.minMs, baseMs * queueing.share);
    // A window that is mostly unused says nothing about a larger one.
    const maxGain = this.#inFlight * 2 >= this.#size ? 1 : 0;
    const change = Math.round(checkpoint.bytes * Math.min(targetMs / roundTripMs - 1, maxGain));
    this.#baseRoundTripMs = baseMs;
    this.#size = Math.min(Math.max(this.#size + change, this.#tuning.minBytes), maxBytes);
    this.#inFlight -= checkpoint.bytes;
    return true;
  }

  get #tuning() {
    return this.#baseRoundTripMs < lanRoundTripMs ? lan : wan;
  }

  #sampleRate(bytes: number, nowMs: number): void {
    if (nowMs - this.#sample.sinceMs > fastLink.withinMs)
      this.#sample = { bytes: 0, sinceMs: nowMs };
    this.#sample.bytes += bytes;
    if (this.#sample.bytes > fastLink.bytes) this.#exemptUntilMs = nowMs + fastLink.exemptMs;
  }

  #addCheckpoint(nowMs: number): void {
    this.#checkpoints.push({ bytes: this.#sinceCheckpoint, sentAtMs: nowMs });
    this.#inFlight += this.#sinceCheckpoint;
    this.#sinceCheckpoint = 0;
    this.#sendCheckpoint();
  }
}
