import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { ApiClient } from "../../api/client/client.ts";
import type { LiveTask, Whoami } from "../../api/contract/index.ts";
import type { Cell, Clock, ReadableCell } from "../../lib/index.ts";
import { type Change, FigureIndex, type Live, type Place } from "../model/index.ts";

/** What lies over the view until it is answered or closed. */
export type Overlay =
  | { readonly kind: "question"; readonly change: Change }
  | { readonly kind: "command"; readonly label: string; readonly command: string }
  | { readonly kind: "details"; readonly service: string }
  | { readonly kind: "goTo" }
  | { readonly kind: "keys" };

export type Shell = { readonly task: LiveTask; readonly container?: string };

/** All that somebody has chosen. Only the place is in the address. */
export type Screen = {
  readonly place: Place;
  readonly filter: string;
  readonly isTroubleOnly: boolean;
  readonly order: "name" | "cpu" | "memory";
  /** For logs: `shop/web/2` each. */
  readonly chosen: readonly string[];
  readonly overlay: Overlay | undefined;
  readonly shell: Shell | undefined;
  /** What was just done. */
  readonly said: string;
  readonly wraps: boolean;
  readonly hasTimes: boolean;
  /** Single letters are commands. Not for who types by voice. */
  readonly hasKeys: boolean;
};

/** What starts anew in each place. */
export const unchosen = {
  filter: "",
  isTroubleOnly: false,
  order: "name",
  chosen: [],
  overlay: undefined,
  said: "",
} as const;

/** Always the same, so that nothing is drawn anew for it. */
export const noFigures: FigureIndex = new FigureIndex();

/** Runs a shell in an element until it ends or `signal` aborts; resolves with how it ended. */
export type RunShell = (
  shell: Shell,
  where: {
    readonly element: HTMLElement;
    readonly onLeave: () => void;
    readonly onOutput: () => void;
    /** Kept for screen readers too. Not as a rule: then it takes no text from a phone's keyboard. */
    readonly isSpoken: ReadableCell<boolean>;
  },
  signal: AbortSignal,
) => Promise<string>;

/** What every part of the page works with. `io/main.tsx` plugs the browser in. */
export type Page = {
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly live: Live;
  readonly figures: Cell<FigureIndex>;
  /** Counts up each second, for ages. */
  readonly seconds: Cell<number>;
  /** Nothing is asked while the tab is hidden: a browser has six connections for all its tabs. */
  readonly isSeen: ReadableCell<boolean>;
  readonly screen: Cell<Screen>;
  /** Every namespace, and so what the doctor finds. */
  readonly seesAll: boolean;
  /** What it does not allow is not offered. */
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
