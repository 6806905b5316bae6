// The terminal UI's stack of open screens.

import type { FeedsOptions } from "./feeds.ts";
import type { TuiRoute } from "./screen-content.ts";
import { ScreenState } from "./screen-state.ts";

/** How many screens Esc can go back through. */
const maxDepth = 30;

/** The overview is always at the bottom. Only the top screen fetches data. */
export class NavigationStack {
  readonly #options: FeedsOptions;
  readonly #screens: [ScreenState, ...ScreenState[]];

  constructor(options: FeedsOptions) {
    this.#options = options;
    this.#screens = [new ScreenState({ kind: "overview" }, options)];
  }

  get current(): ScreenState {
    return this.#screens.at(-1) as ScreenState;
  }

  get canGoBack(): boolean {
    return this.#screens.length > 1;
  }

  open(route: TuiRoute): void {
    this.current.feeds.stop();
    this.#screens.push(new ScreenState(route, this.#options));
    if (this.#screens.length > maxDepth) this.#screens.splice(1, 1);
  }

  /** Replaces the stack, so that Esc returns to the overview. */
  goTo(route: TuiRoute): void {
    while (this.canGoBack) this.#screens.pop()?.feeds.stop();
    if (route.kind !== "overview") this.open(route);
  }

  /** Clears the filter, then the marks, and only then leaves the screen. */
  back(): void {
    const { current } = this;
    if (current.filter !== "") current.setFilter("");
    else if (current.marked.size > 0) current.marked.clear();
    else if (this.canGoBack) this.#screens.pop()?.feeds.stop();
  }
}
