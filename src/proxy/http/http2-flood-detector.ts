// Detects HTTP/2 floods, such as rapid reset and floods of SETTINGS, PING or tiny DATA frames.

/** Token bucket for streams that end without a response: burst size and refill rate. */
export const wastedStreamBurst = 1_000;
export const wastedStreamsPerSecond = 200;
/** Cost of a SETTINGS frame in wasted streams. It touches every stream, and clients need few. */
const settingsCost = 10;
/** A smaller DATA frame holds no gRPC or WebSocket message, and counts as a wasted stream. */
const tinyFrameBytes = 5;
/** New streams per event loop turn. At twice the concurrency limit, half were reset immediately. */
const streamsPerTurnMax = 256;
/** Streams per turn that were reset before the next was opened. No real client cancels so often. */
const rapidResetsMax = 32;
/** Frames sent with the preface, before the server responds: four per allowed stream. */
const firstFramesMax = 512;
const prefaceBytes = 24;
/** Bytes allowed between two checks in frames that neither carry nor acknowledge a message. */
const overheadBytesMax = 131_072;
/** Overhead allowed per message chunk: its frame header, window updates and a ping. */
const framingBytes = 128;
const frameHeadBytes = 9;

/**
 * Distinguishes a busy client from a flood. Resets from both sides count, since a client can
 * provoke server resets. Pings, priorities and unknown frames count by size.
 */
export class Http2FloodDetector {
  #tokens = wastedStreamBurst;
  #checkedAtMs: number;
  #readBytes = 0;
  #creditedBytes = 0;

  constructor(nowMs: number) {
    this.#checkedAtMs = nowMs;
  }

  get isFlooding(): boolean {
    return this.#tokens < 0;
  }

  recordPreface(first: Buffer): void {
    let frames = 0;
    for (let at = prefaceBytes; at + frameHeadBytes <= first.length; frames += 1)
      at += frameHeadBytes + first.readUIntBE(at, 3);
    if (frames > firstFramesMax) this.#tokens = -1;
  }

  recordWastedStream(): void {
    this.#tokens -= 1;
  }

  recordStreamBurst(count: number, rapidResets: number): void {
    if (count > streamsPerTurnMax || rapidResets > rapidResetsMax) this.#tokens = -1;
  }

  /**
   * Records one of many small frames. They are forwarded in batches, so the header is credited
   * here.
   */
  recordSmallFrame(bytes: number): void {
    this.#creditedBytes += frameHeadBytes;
    if (bytes < tinyFrameBytes) this.#tokens -= 1;
  }

  recordSettings(): void {
    this.#tokens -= settingsCost;
  }

  /** Credits message bytes that were transferred in either direction, or may be in flight. */
  recordPayload(bytes: number): void {
    this.#creditedBytes += bytes + framingBytes;
  }

  /** `readBytes` is the connection's total input, of which `heldBytes` are buffered in streams. */
  check(
    nowMs: number,
    { readBytes, heldBytes }: { readonly readBytes: number; readonly heldBytes: number },
  ): void {
    const overheadBytes = readBytes - this.#readBytes - this.#creditedBytes;
    const refill = (Math.max(0, nowMs - this.#checkedAtMs) / 1000) * wastedStreamsPerSecond;
    const isFlooding = this.isFlooding || overheadBytes - heldBytes > overheadBytesMax;
    this.#tokens = isFlooding ? -1 : Math.min(wastedStreamBurst, this.#tokens + refill);
    this.#checkedAtMs = nowMs;
    this.#readBytes = readBytes;
    // Unused credit decays: announced bytes may arrive late, but credit must not accumulate.
    this.#creditedBytes = Math.max(0, -overheadBytes) / 2;
  }
}
