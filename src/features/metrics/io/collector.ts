// Fetches metrics from other nodes on demand, and shares the results between concurrent clients.

import { type Abortable, deadline } from "../../../lib/async.ts";
import { type Clock, type NodeId, raceAbort } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { fanOut, type UnaryClient } from "../../../transport/index.ts";
import { type CurrentSample, sampledStep } from "./recorder.ts";
import { type NodeHistory, parseCurrentSample, parseNodeHistory } from "./usage-codec.ts";
import type { UsageRequest } from "./usage-protocol.ts";

/** Covers all nodes. Those that have not responded by then are reported as unreachable. */
const deadlineMs = 2_500;
/** Per node, so that a few hung nodes do not starve those queued behind them. */
const nodeTimeoutMs = 1_500;
const maxConcurrentRequests = 32;
/** How long a result is reused, so that a hundred dashboards cost as much as one. */
const cacheTtlMs = { present: 2_000, past: 5_000 };
/** Beyond this many distinct requests, the oldest result is evicted early. */
const maxCached = 32;

type CollectorOptions = {
  readonly call: UnaryClient<UsageRequest, unknown>;
  readonly clock: Clock;
  /** Aborts when the daemon stops. */
  readonly signal: AbortSignal;
};

export type CollectedMetrics<Data> = {
  /** Wall-clock time of the request. */
  readonly atMs: number;
  /** Only the nodes that responded. */
  readonly samples: ReadonlyMap<NodeId, Data>;
};

export class MetricsCollector {
  readonly #options: CollectorOptions;
  readonly #semaphore = new Semaphore(maxConcurrentRequests);
  readonly #cache = {
    present: new Map<string, Promise<CollectedMetrics<CurrentSample>>>(),
    past: new Map<string, Promise<CollectedMetrics<NodeHistory>>>(),
  };

  constructor(options: CollectorOptions) {
    this.#options = options;
  }

  present(nodes: readonly NodeId[], options: Abortable): Promise<CollectedMetrics<CurrentSample>> {
    const request = { kind: "present" } as const;
    return this.#collectCached(
      this.#cache.present,
      { nodes, request, read: parseCurrentSample },
      options,
    );
  }

  past(
    nodes: readonly NodeId[],
    target: { readonly object: string; readonly namespace?: string | undefined },
    options: Abortable,
  ): Promise<CollectedMetrics<NodeHistory>> {
    const request = { kind: "past", ...target } as const;
    return this.#collectCached(
      this.#cache.past,
      { nodes, request, read: parseNodeHistory },
      options,
    );
  }

  /** A caller that aborts does not cancel the collection for the others. */
  #collectCached<Data>(
    cache: Map<string, Promise<CollectedMetrics<Data>>>,
    query: Query<Data>,
    { signal }: Abortable,
  ): Promise<CollectedMetrics<Data>> {
    // Results are not reused once the nodes have taken a new sample.
    const step = sampledStep(this.#options.clock.now());
    const key = JSON.stringify([query.request, query.nodes, step]);
    let collection = cache.get(key);
    if (collection === undefined) {
      const own = this.#collect(query);
      const forget = () => cache.get(key) === own && cache.delete(key);
      const { clock, signal: shutdown } = this.#options;
      own
        .then(() => clock.sleep(cacheTtlMs[query.request.kind], { signal: shutdown }))
        .then(forget, forget);
      const [oldest = key] = cache.keys();
      if (cache.size >= maxCached) cache.delete(oldest);
      cache.set(key, own);
      collection = own;
    }
    return raceAbort(collection, signal);
  }

  async #collect<Data>({ nodes, request, read }: Query<Data>): Promise<CollectedMetrics<Data>> {
    const { call, clock } = this.#options;
    const atMs = clock.now();
    using all = deadline(clock, { timeoutMs: deadlineMs, signal: this.#options.signal });
    const fetchSample = async (node: NodeId, { signal }: Abortable) => {
      // The limit is shared by all collections, so `fanOut` cannot enforce it.
      using _permit = await this.#semaphore.acquire({ signal });
      using limit = deadline(clock, { timeoutMs: nodeTimeoutMs, signal });
      return read(await call(node, request, limit));
    };
    const { results } = await fanOut(nodes, fetchSample, { clock, signal: all.signal });
    return { atMs, samples: results };
  }
}

type Query<Data> = {
  readonly nodes: readonly NodeId[];
  readonly request: UsageRequest;
  readonly read: (response: unknown) => Data;
};
