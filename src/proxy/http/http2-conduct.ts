// Detects HTTP/2 floods, such as rapid reset and floods of SETTINGS, PING or tiny DATA frames.

/** Token bucket for streams that end without a response: burst size and refill rate. */
export const vainBurst = 1_000;
export const vainPerSecond = 200;
/** Cost of a SETTINGS frame in wasted streams. It touches every stream, and clients need few. */
const settingsCost = 10;
/** A smaller DATA frame holds no gRPC or WebSocket message, and counts as a wasted stream. */
const crumbBytes = 5;
/** New streams per event loop turn. At twice the concurrency limit, half were reset immediately. */
const streamsAtOnceMax = 256;
/** Streams per turn that were reset before the next was opened. No real client cancels so often. */
const stillbornMax = 32;
/** Frames sent with the preface, before the server responds: four per allowed stream. */
const firstFramesMax = 512;
const prefaceBytes = 24;
/** Bytes allowed between two checks in frames that neither carry nor acknowledge a message. */
const idleBytesMax = 131_072;
/** Overhead allowed per message chunk: its frame header, window updates and a ping. */
const framingBytes = 128;
const frameHeadBytes = 9;

/**
 * Distinguishes a busy client from a flood. Streams count whoever ended them, since a client can
 * provoke server resets. Pings, priorities and unknown frames count by size.
 */
export class Conduct {
  #allowance = vainBurst;
  #lookedAtMs: number;
  #readBytes = 0;
  #excusedBytes = 0;

  constructor(nowMs: number) {
    this.#lookedAtMs = nowMs;
  }

  get isFlooding(): boolean {
    return this.#allowance < 0;
  }

  began(first: Buffer): void {
    let frames = 0;
    for (let at = prefaceBytes; at + frameHeadBytes <= first.length; frames += 1)
      at += frameHeadBytes + first.readUIntBE(at, 3);
    if (frames > firstFramesMax) this.#allowance = -1;
  }

  streamWasVain(): void {
    this.#allowance -= 1;
  }

  streamsCameAtOnce(count: number, stillborn: number): void {
    if (count > streamsAtOnceMax || stillborn > stillbornMax) this.#allowance = -1;
  }

  /**
   * Records one of many small frames. They are forwarded in batches, so the header is credited
   * here.
   */
  smallFrameCame(bytes: number): void {
    this.#excusedBytes += frameHeadBytes;
    if (bytes < crumbBytes) this.#allowance -= 1;
  }

  settingsChanged(): void {
    this.#allowance -= settingsCost;
  }

  /** Credits message bytes that were transferred in either direction, or may be in flight. */
  carried(bytes: number): void {
    this.#excusedBytes += bytes + framingBytes;
  }

  /** `readBytes` is the connection's total input, of which `heldBytes` are buffered in streams. */
  look(
    nowMs: number,
    { readBytes, heldBytes }: { readonly readBytes: number; readonly heldBytes: number },
  ): void {
    const unexcusedBytes = readBytes - this.#readBytes - this.#excusedBytes;
    const forgiven = (Math.max(0, nowMs - this.#lookedAtMs) / 1000) * vainPerSecond;
    const isFlooding = this.isFlooding || unexcusedBytes - heldBytes > idleBytesMax;
    this.#allowance = isFlooding ? -1 : Math.min(vainBurst, this.#allowance + forgiven);
    this.#lookedAtMs = nowMs;
    this.#readBytes = readBytes;
    // Unused credit decays: announced bytes may arrive late, but credit must not accumulate.
    this.#excusedBytes = Math.max(0, -unexcusedBytes) / 2;
  }
}
