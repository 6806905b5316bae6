// Fetches what a screen needs besides the watch: metrics, events, logs and polled requests.

import type { ApiClient } from "../../api/client/client.ts";
import type { EventView, MetricHistory } from "../../api/contract/index.ts";
import { type Clock, messageOf } from "../../lib/index.ts";
import {
  FigureIndex,
  figuresEveryMs,
  followLogs,
  keepTrying,
  LogLines,
  newestFirst,
  type Place,
  type Polled,
  poll,
  pollFigures,
  SortedRows,
} from "../model/index.ts";

export type Client = Pick<ApiClient, "call" | "stream">;
export type LogsPlace = Extract<Place, { readonly kind: "logs" }>;
export type Logs = { readonly lines: LogLines; readonly broken?: string | undefined };
export type Events = {
  readonly all: readonly EventView[];
  readonly unreachable: readonly string[];
};

export type FeedsOptions = {
  readonly client: Client;
  readonly clock: Clock;
  /** If set, only this namespace is shown. */
  readonly namespace: string | undefined;
  /** Called when new data needs a redraw. */
  readonly onChange: () => void;
};

type Feed = { readonly stamp: string; readonly over: AbortController; value: unknown };

/** Each feed starts when it is first drawn, and stops when the user leaves the screen. */
export class Feeds {
  readonly #options: FeedsOptions;
  readonly #feeds = new Map<string, Feed>();

  constructor(options: FeedsOptions) {
    this.#options = options;
  }

  stop(): void {
    for (const { over } of this.#feeds.values()) over.abort();
    this.#feeds.clear();
  }

  /** Undefined until the first response. A new `stamp` refetches at once. */
  polled<T>(
    name: string,
    ask: (client: Client, signal: AbortSignal) => Promise<T>,
    { everyMs, stamp = "" }: { readonly everyMs: number; readonly stamp?: string },
  ): Polled<T> | undefined {
    const { client, clock } = this.#options;
    return this.#feed<Polled<T>>(name, stamp, (tell, signal) =>
      poll(() => ask(client, signal), tell, { clock, signal, everyMs }),
    );
  }

  figures(query: {
    readonly of: readonly ("tasks" | "services" | "nodes")[];
    readonly namespace?: string | undefined;
    readonly service?: string;
    readonly node?: string;
  }): FigureIndex {
    const { client, clock } = this.#options;
    const ask = (signal: AbortSignal) =>
      client.call("listFigures", { query: { ...query, of: query.of.join(",") }, signal });
    const told = this.#feed<FigureIndex>("metrics", "", (tell, signal) =>
      pollFigures(ask, tell, { clock, signal }),
    );
    return told ?? new FigureIndex();
  }

  /** The latest metrics, if this screen requests any. */
  get knownFigures(): FigureIndex | undefined {
    return this.#feeds.get("metrics")?.value as FigureIndex | undefined;
  }

  history(object: string): MetricHistory | undefined {
    return this.polled(
      "metric history",
      (client, signal) => client.call("figureHistory", { query: { object }, signal }),
      { everyMs: figuresEveryMs },
    )?.value;
  }

  /** Newest first. */
  events(object: string, limit: number): Polled<Events> | undefined {
    const { client, clock } = this.#options;
    return this.#feed<Polled<Events>>("events", "", (tell, signal) => {
      const events = new SortedRows(newestFirst);
      const namespace = object === "" ? this.#options.namespace : undefined;
      const query = { object, namespace, reason: "", limit };
      const attempt = async () => {
        for await (const parcel of client.stream("watchEvents", { query, signal })) {
          for (const event of parcel.events) events.put(event);
          for (const { id } of events.all.slice(limit)) events.remove(id);
          tell({ value: { all: events.all, unreachable: parcel.unreachable } });
        }
      };
      // Keep the events already received. The title line shows the lost connection.
      const onEnd = (error: unknown) =>
        events.all.length === 0 && tell({ error: messageOf(error) });
      return keepTrying(attempt, onEnd, { clock, signal });
    });
  }

  /** Follows the lines that contain `match`, starting with the last `tail` of each task. */
  logs(place: LogsPlace, tail: number, match = ""): Logs {
    const { client, clock } = this.#options;
    const { objects, namespace = this.#options.namespace, container } = place;
    const told = this.#feed<Logs>("logs", match, (tell, signal) => {
      const lines = new LogLines();
      tell({ lines });
      const chosen = { object: objects.join(","), namespace, container, match: match || undefined };
      return followLogs(
        ({ since }) => {
          const query = { ...chosen, follow: "true", ...(since ? { since } : { tail }) } as const;
          tell({ lines });
          return client.stream("logs", { query, signal });
        },
        lines,
        (broken) => tell({ lines, broken: broken?.reason }),
        { clock, signal },
      );
    });
    return told ?? { lines: new LogLines() };
  }

  #feed<T>(
    name: string,
    stamp: string,
    run: (tell: (value: T) => void, signal: AbortSignal) => Promise<void>,
  ): T | undefined {
    const known = this.#feeds.get(name);
    if (known?.stamp === stamp) return known.value as T | undefined;
    known?.over.abort();
    const feed: Feed = { stamp, over: new AbortController(), value: known?.value };
    this.#feeds.set(name, feed);
    void run((value) => {
      feed.value = value;
      this.#options.onChange();
    }, feed.over.signal);
    return feed.value as T | undefined;
  }
}
