import { VirtualClock } from "./virtual-clock.ts";

/** Knows how many wait for it: a timer that is left behind keeps a real process from ending. */
export class WatchedClock extends VirtualClock {
  sleepers = 0;

  override sleep(ms: number, options: { readonly signal: AbortSignal }): Promise<void> {
    this.sleepers += 1;
    return super.sleep(ms, options).finally(() => {
      this.sleepers -= 1;
    });
  }
}
