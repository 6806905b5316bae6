// Detects a dead node while requests wait on it, sooner than the cluster's failure detector.

import { codeOf } from "../../../lib/index.ts";
import { longestTimerMs } from "../../../lib/io/system.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";

/**
 * Thresholds in consecutive silent checks. Counting checks keeps a local stall from blaming a peer.
 */
const suspectChecks = 2;
const unreachableChecks = 5;
/** Checks after the last request. Longer waits are left to the daemons' failure detector. */
const watchChecksMax = 50;

/** An endpoint on the node. */
type Watched = { readonly isInUse: boolean; onNodeUnreachable(): void };

type MonitorOptions = {
  /** The silence after which the node is considered unreachable. */
  readonly timeoutMs: number;
  /** Resolves with whether the node may be alive. Never rejects. */
  readonly probe: () => Promise<boolean>;
};

/**
 * Distinguishes a slow replica from a node that lost power, which closes no connections. Probes the
 * node while requests are waiting and nothing arrives from it.
 */
export class NodeLivenessMonitor {
  /** While set, silence is ignored and the node is left to the daemons. */
  isSuspended = false;
  readonly #options: MonitorOptions;
  readonly #watched = new Set<Watched>();
  #timer: NodeJS.Timeout | undefined;
  #sawActivity = false;
  #silentChecks = 0;
  #checksLeft = 0;

  constructor(options: MonitorOptions) {
    this.#options = options;
  }

  /** Whether data sent on a pooled connection may be lost. */
  get isSuspect(): boolean {
    return !this.#sawActivity && this.#silentChecks >= suspectChecks;
  }

  watch(endpoint: Watched): void {
    this.#watched.add(endpoint);
    this.#checksLeft = watchChecksMax;
    this.#timer ??= setInterval(
      this.#check,
      Math.min(this.#options.timeoutMs / unreachableChecks, longestTimerMs),
    ).unref();
  }

  recordActivity(): void {
    this.#sawActivity = true;
  }

  readonly #check = (): void => {
    this.#checksLeft -= 1;
    for (const each of this.#watched) if (!each.isInUse) this.#watched.delete(each);
    this.#silentChecks = this.#sawActivity || this.isSuspended ? 0 : this.#silentChecks + 1;
    this.#sawActivity = false;
    if (this.#watched.size === 0 || this.#checksLeft === 0) {
      this.#silentChecks = 0;
      this.#stop();
    } else if (this.#silentChecks >= unreachableChecks) {
      const waiting = [...this.#watched];
      this.#silentChecks = suspectChecks;
      this.#stop();
      for (const each of waiting) each.onNodeUnreachable();
    } else if (this.#silentChecks > 0) {
      // Start a new probe each time, since the kernel takes a second to retransmit a lost SYN.
      void this.#options.probe().then((isAlive) => isAlive && this.recordActivity());
    }
  };

  #stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#watched.clear();
  }
}

/**
 * Probes with a TCP connect, which the kernel answers however busy its processes are. A refusal
 * counts as alive, and so does a local shortage of descriptors or ports.
 */
export async function probeNode(target: Parameters<typeof connectTcp>[0]): Promise<boolean> {
  try {
    (await connectTcp(target)).resetAndDestroy();
    return true;
  } catch (error) {
    // A timeout has no error code.
    return ![undefined, "EHOSTUNREACH", "ENETUNREACH"].includes(codeOf(error));
  }
}
