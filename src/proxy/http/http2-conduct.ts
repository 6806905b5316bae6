/** What a client may have the proxy do in vain at once, and how much of it is forgiven each second. */
export const vainBurst = 1_000;
export const vainPerSecond = 200;
/** In streams that end unanswered: new settings touch every stream, and nobody needs many. */
const settingsCost = 10;
/** A DATA frame with less holds no message of gRPC or WebSocket: it counts as a stream in vain. */
const crumbBytes = 5;
/** Streams in one turn of the loop. Twice what may be open: half were reset as they were sent. */
const streamsAtOnceMax = 256;
/** Of these, reset before the next one was sent: nobody changes his mind so often in a moment. */
const stillbornMax = 32;
/** With the preface, before the server has said anything: four for each stream that may be open. */
const firstFramesMax = 512;
const prefaceBytes = 24;
/** Between two looks: frames that neither carry a message nor answer one. */
const idleBytesMax = 131_072;
/** What each piece of a message excuses: its frame's head, updates of windows, a ping. */
const framingBytes = 128;
const frameHeadBytes = 9;

/**
 * Tells a busy client of HTTP/2 from one that floods. Streams count however they were ended: a client
 * can have the server reset them, too. Pings, priorities and unknown frames count by their octets.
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

  /** One of many in its stream. It is passed on with others, so its head is excused here. */
  smallFrameCame(bytes: number): void {
    this.#excusedBytes += frameHeadBytes;
    if (bytes < crumbBytes) this.#allowance -= 1;
  }

  settingsChanged(): void {
    this.#allowance -= settingsCost;
  }

  /** So many octets of a message have passed, either way, or may be on their way. */
  carried(bytes: number): void {
    this.#excusedBytes += bytes + framingBytes;
  }

  /** `readBytes`: all that came on the connection. `heldBytes` of them wait in streams. */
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
    // What was announced may arrive late, but cannot be saved up.
    this.#excusedBytes = Math.max(0, -unexcusedBytes) / 2;
  }
}
