import type { Figures, FiguresView, LiveTask } from "../../api/contract/index.ts";
import { backoffMs, messageOf } from "../../lib/index.ts";
import { msOf, percentText } from "./formats.ts";
import { objectName } from "./objects.ts";
import type { Lasting } from "./retry.ts";

/** Machines measure so often. */
export const figuresEveryMs = 10_000;
/** They do it when their clocks show a full ten seconds, and so much later all are done. */
const measuredMs = 800;
/** A timer that is a little early would else ask twice. */
const spareMs = 200;

/** An answer, or why there is none. */
export type Polled<T> =
  | { readonly value: T; readonly error?: undefined }
  | { readonly value?: undefined; readonly error: string };

type Pace<T> = Lasting & {
  readonly everyMs: number;
  /** In place of `everyMs`, where an answer tells when there will be news. */
  readonly pauseAfter?: (answer: T) => number;
};

/**
 * Asks at once and then `everyMs` after each answer, more seldom while that fails, until `signal`
 * aborts. Never rejects.
 */
export async function poll<T>(
  ask: (signal: AbortSignal) => Promise<T>,
  tell: (polled: Polled<T>) => void,
  { clock, signal, everyMs, pauseAfter = () => everyMs }: Pace<T>,
): Promise<void> {
  let failures = 0;
  while (!signal.aborted) {
    const polled: Polled<T> = await ask(signal).then(
      (value) => ({ value }),
      (error: unknown) => ({ error: messageOf(error) }),
    );
    if (signal.aborted) return;
    tell(polled);
    failures = polled.error === undefined ? 0 : failures + 1;
    const pauseMs =
      polled.error === undefined
        ? pauseAfter(polled.value)
        : backoffMs(failures - 1, { initialMs: everyMs, maxMs: 4 * everyMs });
    await clock.sleep(pauseMs, { signal }).catch(() => undefined);
  }
}

/** In per cent; unknown without requests. */
export function failedShare(failures?: number | null, requests?: number | null): number | null {
  return requests && typeof failures === "number" ? (100 * failures) / requests : null;
}

/** The newest figures, by what they are of. Without an answer none is known. */
export class FigureIndex {
  readonly #rows: ReadonlyMap<string, Figures>;
  /** Machines whose share is missing. */
  readonly unreachable: readonly string[];
  /** Of `shop/web`, `9% of requests fail`: where it is one in a hundred or more, the worst first. */
  readonly failing: ReadonlyMap<string, string>;

  constructor(view?: FiguresView) {
    this.#rows = new Map(view?.rows.map((row) => [row.taskId ?? row.object, row]));
    this.unreachable = view?.unreachable ?? [];
    this.failing = new Map(
      view?.rows
        .filter(({ object }) => object.startsWith("service/"))
        .map(({ object, failuresPerSecond, requestsPerSecond }) => ({
          service: objectName(object),
          share: failedShare(failuresPerSecond, requestsPerSecond) ?? 0,
        }))
        .filter(({ share }) => share >= 1)
        .sort((a, b) => b.share - a.share)
        .map(({ service, share }) => [service, `${percentText(share)} of requests fail`]),
    );
  }

  /** `service/shop/web`, `node/n1` or `route/shop.example/api`. */
  of(object: string): Figures | undefined {
    return this.#rows.get(object);
  }

  /** By its id: during an update two tasks have one name. */
  ofTask({ id }: Pick<LiveTask, "id">): Figures | undefined {
    return this.#rows.get(id);
  }
}

/** Tells figures as soon as they are measured. Old ones are never shown as the present. */
export function pollFigures(
  ask: (signal: AbortSignal) => Promise<FiguresView>,
  tell: (figures: FigureIndex) => void,
  lasting: Lasting,
): Promise<void> {
  return poll(ask, ({ value }) => tell(new FigureIndex(value)), {
    ...lasting,
    everyMs: figuresEveryMs,
    pauseAfter: ({ time }) =>
      figuresEveryMs - ((msOf(time) - measuredMs) % figuresEveryMs) + spareMs,
  });
}
