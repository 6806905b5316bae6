import { compileFilter, type KeyAction, type Mirror } from "../model/index.ts";
import { Cursor } from "./cursor.ts";
import { Feeds, type FeedsOptions } from "./feeds.ts";
import { LogPane } from "./log-pane.ts";
import type { KeyCommand, TuiRoute } from "./screen-content.ts";

/**
 * The state of one open screen: cursor, filter, sort order and feeds. It is kept for when the user
 * returns.
 */
export class ScreenState {
  readonly route: TuiRoute;
  readonly feeds: Feeds;
  readonly cursor: Cursor = new Cursor();
  readonly pane: LogPane = new LogPane();
  /** The objects marked for logs. */
  readonly marked: Set<string> = new Set();
  filter = "";
  isProblemsOnly = false;
  order: "byName" | "byCpu" | "byMemory" = "byName";
  readonly #widths = new Map<string, Map<string, number>>();

  constructor(route: TuiRoute, options: FeedsOptions) {
    this.route = route;
    this.feeds = new Feeds(options);
  }

  setFilter(filter: string): void {
    if (filter === this.filter) return;
    this.filter = filter;
    this.pane.follow();
    // Clearing the filter keeps the selected row.
    if (filter !== "") this.cursor.reset();
  }

  /** Handles the sort and "problems only" actions. Returns false for others. */
  arrange(action: KeyAction): boolean {
    const hasMetrics = !["events", "namespaces", "volumes"].includes(this.route.kind);
    if (action === "problems") this.isProblemsOnly = !this.isProblemsOnly;
    else if (hasMetrics && (action === "byCpu" || action === "byMemory" || action === "byName")) {
      this.order = action;
    } else return false;
    this.cursor.reset();
    return true;
  }

  /** Whether the command would navigate to this screen. */
  isAt(command: KeyCommand): boolean {
    return "route" in command && JSON.stringify(command.route) === JSON.stringify(this.route);
  }

  widthsOf(table: string): Map<string, number> {
    return this.#widths.getOrInsert(table, new Map());
  }

  /** Applies the text filter and "problems only". */
  filterItems<T>(
    items: readonly T[],
    textOf: (item: T) => string,
    hasProblem: (item: T) => boolean = () => true,
  ): readonly T[] {
    const candidates = this.isProblemsOnly ? items.filter(hasProblem) : items;
    const matches = compileFilter(this.filter);
    return this.filter === "" ? candidates : candidates.filter((item) => matches(textOf(item)));
  }

  /** Sorts by the chosen metric, highest first. */
  sortItems<T>(
    items: readonly T[],
    metricsFor: (item: T) => Record<"cpuMillis" | "memoryBytes", number | null> | undefined,
  ): readonly T[] {
    if (this.order === "byName") return items;
    const metric = this.order === "byCpu" ? "cpuMillis" : "memoryBytes";
    return items.toSorted(
      (a, b) => (metricsFor(b)?.[metric] ?? -1) - (metricsFor(a)?.[metric] ?? -1),
    );
  }
}

/** A screen that shows the output of a CLI command. */
export type CliReport =
  | { readonly kind: "details"; readonly object: string }
  | { readonly kind: "then"; readonly object: string; readonly at: string }
  | { readonly kind: "doctor" };

/** The inputs for rendering a screen. */
export type ScreenContext = {
  readonly mirror: Mirror;
  readonly screenState: ScreenState;
  readonly nowMs: number;
  readonly width: number;
  readonly height: number;
  /** Whether the user may run the command. */
  readonly allows: (command: KeyCommand) => boolean;
  /** Adds this invocation's connection flags to the `skein` commands in a message. */
  readonly qualifyCommands: (text: string) => string;
  readonly report: (report: CliReport, signal: AbortSignal) => Promise<string>;
};
