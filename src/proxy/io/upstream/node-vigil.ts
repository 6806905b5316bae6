import { codeOf } from "../../../lib/index.ts";
import { longestTimerMs } from "../../../lib/io/system.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";

/** Looks in a row without a sign of life. They are counted, so that a stall here blames nobody. */
const doubtLooks = 2;
const muteLooks = 5;
/** Looks after the last question. What rests for longer is left to the daemons' failure detector. */
const watchedLooks = 50;

/** An endpoint on the node. */
type Watched = { readonly isInUse: boolean; machineIsMute(): void };

type VigilOptions = {
  /** The silence after which the machine counts as mute. */
  readonly patienceMs: number;
  /** Whether the machine may be there. Never rejects. */
  readonly knock: () => Promise<boolean>;
};

/**
 * Tells a slow replica from a machine without power, which breaks no connection and which the daemons
 * give up only after seconds. While requests wait and nothing comes from their node, it knocks there.
 */
export class NodeVigil {
  /** While it is, a knock without an answer means nothing: the node is left to the daemons. */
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

  /** While it is, what is sent on a kept connection may be lost. */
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
      // Each time anew: the kernel would repeat a lost packet only after a second.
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
 * A kernel answers a connection however busy its programs are. A refusal is an answer too, and a lack
 * of files or ports here says nothing against the other machine.
 */
export async function knockAt(place: Parameters<typeof connectTcp>[0]): Promise<boolean> {
  try {
    (await connectTcp(place)).resetAndDestroy();
    return true;
  } catch (error) {
    // A time-out has no code.
    return ![undefined, "EHOSTUNREACH", "ENETUNREACH"].includes(codeOf(error));
  }
}
