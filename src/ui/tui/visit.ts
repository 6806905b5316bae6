import { filterOf, type Mirror, type Verb } from "../model/index.ts";
import { Cursor } from "./cursor.ts";
import { Feeds, type FeedsOptions } from "./feeds.ts";
import { LogPane } from "./log-pane.ts";
import type { Offer, Stop } from "./sheet.ts";

/**
 * The state of one open screen: cursor, filter, sort order and feeds. It is kept for when the user
 * returns.
 */
export class Visit {
  readonly stop: Stop;
  readonly feeds: Feeds;
  readonly cursor: Cursor = new Cursor();
  readonly pane: LogPane = new LogPane();
  /** The objects marked for logs. */
  readonly chosen: Set<string> = new Set();
  filter = "";
  isProblemsOnly = false;
  order: "byName" | "byCpu" | "byMemory" = "byName";
  readonly #widths = new Map<string, Map<string, number>>();

  constructor(stop: Stop, options: FeedsOptions) {
    this.stop = stop;
    this.feeds = new Feeds(options);
  }

  narrow(filter: string): void {
    if (filter === this.filter) return;
    this.filter = filter;
    this.pane.follow();
    // Clearing the filter keeps the selected row.
    if (filter !== "") this.cursor.reset();
  }

  /** Handles the sort and "problems only" actions. Returns false for others. */
  arrange(verb: Verb): boolean {
    const hasFigures = this.stop.kind !== "events" && this.stop.kind !== "namespaces";
    if (verb === "problems") this.isProblemsOnly = !this.isProblemsOnly;
    else if (hasFigures && (verb === "byCpu" || verb === "byMemory" || verb === "byName")) {
      this.order = verb;
    } else return false;
    this.cursor.reset();
    return true;
  }

  /** Whether the command would navigate to this screen. */
  isAt(offer: Offer): boolean {
    return "stop" in offer && JSON.stringify(offer.stop) === JSON.stringify(this.stop);
  }

  widthsOf(table: string): Map<string, number> {
    const widths = this.#widths.get(table) ?? new Map<string, number>();
    this.#widths.set(table, widths);
    return widths;
  }

  /** Applies the text filter and "problems only". */
  kept<T>(
    items: readonly T[],
    textOf: (item: T) => string,
    isTroubled: (item: T) => boolean = () => true,
  ): readonly T[] {
    const troubled = this.isProblemsOnly ? items.filter(isTroubled) : items;
    const isSought = filterOf(this.filter);
    return this.filter === "" ? troubled : troubled.filter((item) => isSought(textOf(item)));
  }

  /** Sorts by the chosen metric, highest first. */
  sorted<T>(
    items: readonly T[],
    figuresOf: (item: T) => Record<"cpuMillis" | "memoryBytes", number | null> | undefined,
  ): readonly T[] {
    if (this.order === "byName") return items;
    const figure = this.order === "byCpu" ? "cpuMillis" : "memoryBytes";
    return items.toSorted(
      (a, b) => (figuresOf(b)?.[figure] ?? -1) - (figuresOf(a)?.[figure] ?? -1),
    );
  }
}

/** A screen that shows the output of a CLI command. */
export type Report =
  | { readonly kind: "details"; readonly object: string }
  | { readonly kind: "then"; readonly object: string; readonly at: string }
  | { readonly kind: "doctor" };

/** The inputs for rendering a screen. */
export type Scene = {
  readonly mirror: Mirror;
  readonly visit: Visit;
  readonly nowMs: number;
  readonly width: number;
  readonly height: number;
  /** Whether the user may run the command. */
  readonly allows: (offer: Offer) => boolean;
  /** Adds this invocation's connection flags to the `skein` commands in a message. */
  readonly typedHere: (text: string) => string;
  readonly report: (report: Report, signal: AbortSignal) => Promise<string>;
};
