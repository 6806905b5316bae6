// The terminal UI's stack of open screens.

import type { FeedsOptions } from "./feeds.ts";
import type { Stop } from "./sheet.ts";
import { Visit } from "./visit.ts";

/** How many screens Esc can go back through. */
const mostVisits = 30;

/** The overview is always at the bottom. Only the top screen fetches data. */
export class Trail {
  readonly #options: FeedsOptions;
  readonly #visits: [Visit, ...Visit[]];

  constructor(options: FeedsOptions) {
    this.#options = options;
    this.#visits = [new Visit({ kind: "overview" }, options)];
  }

  get here(): Visit {
    return this.#visits.at(-1) as Visit;
  }

  get hasWayBack(): boolean {
    return this.#visits.length > 1;
  }

  open(stop: Stop): void {
    this.here.feeds.stop();
    this.#visits.push(new Visit(stop, this.#options));
    if (this.#visits.length > mostVisits) this.#visits.splice(1, 1);
  }

  /** Replaces the stack, so that Esc returns to the overview. */
  goTo(stop: Stop): void {
    while (this.hasWayBack) this.#visits.pop()?.feeds.stop();
    if (stop.kind !== "overview") this.open(stop);
  }

  /** Clears the filter, then the marks, and only then leaves the screen. */
  back(): void {
    const { here } = this;
    if (here.filter !== "") here.narrow("");
    else if (here.chosen.size > 0) here.chosen.clear();
    else if (this.hasWayBack) this.#visits.pop()?.feeds.stop();
  }
}
