// Limits and prioritizes concurrent dials to other nodes.

/** Maximum concurrent dials. A handshake costs both ends several milliseconds of CPU. */
const maxDials = 4;
/**
 * Maximum concurrent dials to nodes whose last dial failed. Dead nodes use up the full timeout and
 * must not block the others. This also reduces load when many nodes start at once and dials time
 * out for lack of CPU.
 */
const maxDoubtful = 2;

type Waiting = { readonly isDoubtful: boolean; isAwaited: boolean; readonly begin: () => void };

/** A dial's entry in the queue. */
export type DialPlace = {
  /** Resolves when the dial may start, to the function that releases its permit. */
  readonly begun: Promise<() => void>;
  /** Marks the dial as one that a caller is waiting for. */
  readonly hurry: () => void;
};

/**
 * Admits a few dials at a time, alternating between awaited and background ones. An awaited dial
 * therefore does not queue behind all dead nodes, and background dials do not starve.
 */
export class DialSlots {
  #waiting: readonly Waiting[] = [];
  #fresh = 0;
  #doubtful = 0;
  #wasAwaited = false;

  enter(isDoubtful: boolean): DialPlace {
    const { promise, resolve } = Promise.withResolvers<() => void>();
    const begin = (): void => {
      this.#count(isDoubtful, 1);
      resolve(() => {
        this.#count(isDoubtful, -1);
        this.#admit();
      });
    };
    const waiting: Waiting = { isDoubtful, isAwaited: false, begin };
    this.#waiting = [...this.#waiting, waiting];
    this.#admit();
    const hurry = (): void => {
      waiting.isAwaited = true;
    };
    return { begun: promise, hurry };
  }

  #count(isDoubtful: boolean, change: 1 | -1): void {
    if (isDoubtful) this.#doubtful += change;
    else this.#fresh += change;
  }

  #admit(): void {
    for (;;) {
      const hasRoom = this.#fresh + this.#doubtful < maxDials;
      const mayDoubt = this.#doubtful < maxDoubtful;
      const able = this.#waiting.filter(({ isDoubtful }) => hasRoom && (mayDoubt || !isDoubtful));
      const next = able.find(({ isAwaited }) => isAwaited !== this.#wasAwaited) ?? able[0];
      if (next === undefined) return;
      this.#wasAwaited = next.isAwaited;
      this.#waiting = this.#waiting.filter((each) => each !== next);
      next.begin();
    }
  }
}
