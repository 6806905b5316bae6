// Polls the API for the UIs, and indexes the latest metrics.

import type { LiveTask, MetricsView, MetricValues } from "../../api/contract/index.ts";
import { backoffMs, messageOf } from "../../lib/index.ts";
import { formatPercentCell, parseTimestamp } from "./formats.ts";
import { objectName } from "./objects.ts";
import type { Lifetime } from "./retry.ts";

/** The nodes' sampling interval. */
export const metricsIntervalMs = 10_000;
/** Nodes sample at multiples of ten seconds, and all have finished this much later. */
const samplingDelayMs = 800;
/** Keeps a timer that fires early from polling twice. */
const marginMs = 200;

export type Polled<T> =
  | { readonly value: T; readonly error?: undefined }
  | { readonly value?: undefined; readonly error: string };

type PollOptions<T> = Lifetime & {
  readonly everyMs: number;
  /** Overrides `everyMs`, for a response that indicates when new data is due. */
  readonly pauseAfter?: (response: T) => number;
};

/**
 * Polls at once, then `everyMs` after each response, backing off on errors. Runs until `signal`
 * aborts, and never rejects.
 */
export async function poll<T>(
  load: (signal: AbortSignal) => Promise<T>,
  onResult: (polled: Polled<T>) => void,
  { clock, signal, everyMs, pauseAfter = () => everyMs }: PollOptions<T>,
): Promise<void> {
  let failures = 0;
  while (!signal.aborted) {
    const polled: Polled<T> = await load(signal).then(
      (value) => ({ value }),
      (error: unknown) => ({ error: messageOf(error) }),
    );
    if (signal.aborted) return;
    onResult(polled);
    failures = polled.error === undefined ? 0 : failures + 1;
    const pauseMs =
      polled.error === undefined
        ? pauseAfter(polled.value)
        : backoffMs(failures - 1, { initialMs: everyMs, maxMs: 4 * everyMs });
    await clock.sleep(pauseMs, { signal }).catch(() => undefined);
  }
}

/** Null if there are no requests. */
export function failurePercent(failures?: number | null, requests?: number | null): number | null {
  return requests && typeof failures === "number" ? (100 * failures) / requests : null;
}

/** The latest metrics by object. Empty if there is no response. */
export class MetricsIndex {
  readonly #rows: ReadonlyMap<string, MetricValues>;
  /** Nodes whose metrics are missing. */
  readonly unreachable: readonly string[];
  /**
   * Maps services with at least 1% failures, worst first, to a text such as `9% of requests fail`.
   */
  readonly failing: ReadonlyMap<string, string>;

  constructor(view?: MetricsView) {
    this.#rows = new Map(view?.rows.map((row) => [row.taskId ?? row.object, row]));
    this.unreachable = view?.unreachable ?? [];
    this.failing = new Map(
      view?.rows
        .filter(({ object }) => object.startsWith("service/"))
        .map(({ object, failuresPerSecond, requestsPerSecond }) => ({
          service: objectName(object),
          share: failurePercent(failuresPerSecond, requestsPerSecond) ?? 0,
        }))
        .filter(({ share }) => share >= 1)
        .sort((a, b) => b.share - a.share)
        .map(({ service, share }) => [service, `${formatPercentCell(share)} of requests fail`]),
    );
  }

  /** `service/shop/web`, `node/n1` or `route/shop.example/api`. */
  get(object: string): MetricValues | undefined {
    return this.#rows.get(object);
  }

  /** Looks up by id, since two tasks share a name during an update. */
  forTask({ id }: Pick<LiveTask, "id">): MetricValues | undefined {
    return this.#rows.get(id);
  }
}

/**
 * Polls just after each sample. A failed poll yields an empty index, so stale metrics are never
 * shown.
 */
export function pollMetrics(
  load: (signal: AbortSignal) => Promise<MetricsView>,
  onResult: (metrics: MetricsIndex) => void,
  lifetime: Lifetime,
): Promise<void> {
  return poll(load, ({ value }) => onResult(new MetricsIndex(value)), {
    ...lifetime,
    everyMs: metricsIntervalMs,
    pauseAfter: ({ time }) =>
      metricsIntervalMs - ((parseTimestamp(time) - samplingDelayMs) % metricsIntervalMs) + marginMs,
  });
}
