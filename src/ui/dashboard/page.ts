// The context that all dashboard components share: API client, live cluster state and UI state.

import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { ApiClient } from "../../api/client/client.ts";
import type { LiveTask, Whoami } from "../../api/contract/index.ts";
import type { Cell, Clock, ReadableCell } from "../../lib/index.ts";
import { type Change, FigureIndex, type Live, type Place } from "../model/index.ts";

/** A modal dialog. */
export type Overlay =
  | { readonly kind: "confirm"; readonly change: Change }
  | { readonly kind: "command"; readonly label: string; readonly command: string }
  | { readonly kind: "details"; readonly service: string }
  | { readonly kind: "goTo" }
  | { readonly kind: "keys" };

export type Shell = { readonly task: LiveTask; readonly container?: string };

/** The user's choices. Only the route is in the URL. */
export type Screen = {
  readonly place: Place;
  readonly filter: string;
  readonly isProblemsOnly: boolean;
  readonly order: "name" | "cpu" | "memory";
  /** Tasks selected for logs, as `shop/web/2`. */
  readonly chosen: readonly string[];
  readonly overlay: Overlay | undefined;
  readonly shell: Shell | undefined;
  /** The result of the last action. */
  readonly said: string;
  readonly wraps: boolean;
  readonly hasTimes: boolean;
  /** Enables single-letter shortcuts, which interfere with voice input. */
  readonly hasShortcuts: boolean;
};

/** The state that resets on navigation. */
export const unchosen = {
  filter: "",
  isProblemsOnly: false,
  order: "name",
  chosen: [],
  overlay: undefined,
  said: "",
} as const;

/** A shared instance, so that setting it again causes no re-render. */
export const noFigures: FigureIndex = new FigureIndex();

/** Runs a shell in an element until it exits or `signal` aborts. Resolves with a status message. */
export type RunShell = (
  shell: Shell,
  where: {
    readonly element: HTMLElement;
    readonly onLeave: () => void;
    readonly onOutput: () => void;
    /** Off by default, because screen reader mode breaks input from phone keyboards. */
    readonly isSpoken: ReadableCell<boolean>;
  },
  signal: AbortSignal,
) => Promise<string>;

/** `io/main.tsx` provides the browser implementations. */
export type Page = {
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly live: Live;
  readonly figures: Cell<FigureIndex>;
  /** Ticks every second, to refresh ages. */
  readonly seconds: Cell<number>;
  /** A hidden tab makes no requests, since all tabs share the browser's six connections. */
  readonly isSeen: ReadableCell<boolean>;
  readonly screen: Cell<Screen>;
  /** The token covers all namespaces, which `doctor` requires. */
  readonly seesAll: boolean;
  /** Actions that the role does not allow are hidden. */
  readonly role: Whoami["role"];
  readonly go: (place: Place) => void;
  readonly runShell: RunShell;
  readonly signOut: () => void;
};

export const PageContext = createContext<Page | undefined>(undefined);

export function usePage(): Page {
  return useContext(PageContext) as Page;
}

export function update({ screen }: Pick<Page, "screen">, part: Partial<Screen>): void {
  screen.set({ ...screen.get(), ...part });
}
