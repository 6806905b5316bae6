/** What a client may have the proxy do in vain at once, and how much of it is forgiven each second. */
export const vainBurst = 1_000;
export const vainPerSecond = 200;
/** In streams that end unanswered: new settings touch every stream, and nobody needs many. */
const settingsCost = 10;
/** Between two looks: frames that neither carry a message nor answer one. */
const idleBytesMax = 131_072;
/** What each piece of a message excuses: its frame's head, updates of windows, a ping. */
const framingBytes = 128;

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

  streamWasVain(): void {
    this.#allowance -= 1;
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
    const forgiven = ((nowMs - this.#lookedAtMs) / 1000) * vainPerSecond;
    const isFlooding = this.isFlooding || unexcusedBytes - heldBytes > idleBytesMax;
    this.#allowance = isFlooding ? -1 : Math.min(vainBurst, this.#allowance + forgiven);
    this.#lookedAtMs = nowMs;
    this.#readBytes = readBytes;
    // What was announced may arrive late, but cannot be saved up.
    this.#excusedBytes = Math.max(0, -unexcusedBytes) / 2;
  }
}
