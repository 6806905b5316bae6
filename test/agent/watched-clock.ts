import { VirtualClock } from "./virtual-clock.ts";

/** A virtual clock that counts pending sleeps, to detect leaked timers. */
export class WatchedClock extends VirtualClock {
  sleepers = 0;

  override sleep(ms: number, options: { readonly signal: AbortSignal }): Promise<void> {
    this.sleepers += 1;
    return super.sleep(ms, options).finally(() => {
      this.sleepers -= 1;
    });
  }
}
