// Detects a dead node while requests wait on it, sooner than the cluster's failure detector.

import { codeOf } from "../../../lib/index.ts";
import { longestTimerMs } from "../../../lib/io/system.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";

/**
 * Thresholds in consecutive silent checks. Counting checks keeps a local stall from blaming a peer.
 */
const doubtLooks = 2;
const muteLooks = 5;
/** Checks after the last request. Longer waits are left to the daemons' failure detector. */
const watchedLooks = 50;

/** An endpoint on the node. */
type Watched = { readonly isInUse: boolean; machineIsMute(): void };

type VigilOptions = {
  /** The silence after which the node is considered unreachable. */
  readonly patienceMs: number;
  /** Resolves with whether the node may be alive. Never rejects. */
  readonly knock: () => Promise<boolean>;
};

/**
 * Distinguishes a slow replica from a node that lost power, which closes no connections. Probes the
 * node while requests are waiting and nothing arrives from it.
 */
export class NodeVigil {
  /** While set, silence is ignored and the node is left to the daemons. */
  isExcused = false;
  readonly #options: VigilOptions;
  readonly #watched = new Set<Watched>();
  #timer: NodeJS.Timeout | undefined;
  #wasHeard = false;
  #silentLooks = 0;
  #looksLeft = 0;

  constructor(options: VigilOptions) {
    this.#options = options;
  }

  /** Whether data sent on a pooled connection may be lost. */
  get isInDoubt(): boolean {
    return !this.#wasHeard && this.#silentLooks >= doubtLooks;
  }

  asked(endpoint: Watched): void {
    this.#watched.add(endpoint);
    this.#looksLeft = watchedLooks;
    this.#timer ??= setInterval(
      this.#look,
      Math.min(this.#options.patienceMs / muteLooks, longestTimerMs),
    ).unref();
  }

  heard(): void {
    this.#wasHeard = true;
  }

  readonly #look = (): void => {
    this.#looksLeft -= 1;
    for (const each of this.#watched) if (!each.isInUse) this.#watched.delete(each);
    this.#silentLooks = this.#wasHeard || this.isExcused ? 0 : this.#silentLooks + 1;
    this.#wasHeard = false;
    if (this.#watched.size === 0 || this.#looksLeft === 0) {
      this.#silentLooks = 0;
      this.#rest();
    } else if (this.#silentLooks >= muteLooks) {
      const waiting = [...this.#watched];
      this.#silentLooks = doubtLooks;
      this.#rest();
      for (const each of waiting) each.machineIsMute();
    } else if (this.#silentLooks > 0) {
      // Start a new probe each time, since the kernel takes a second to retransmit a lost SYN.
      void this.#options.knock().then((isThere) => isThere && this.heard());
    }
  };

  #rest(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#watched.clear();
  }
}

/**
 * Probes with a TCP connect, which the kernel answers however busy its processes are. A refusal
 * counts as alive, and so does a local shortage of descriptors or ports.
 */
export async function knockAt(place: Parameters<typeof connectTcp>[0]): Promise<boolean> {
  try {
    (await connectTcp(place)).resetAndDestroy();
    return true;
  } catch (error) {
    // A timeout has no error code.
    return ![undefined, "EHOSTUNREACH", "ENETUNREACH"].includes(codeOf(error));
  }
}
