// Preact hooks that subscribe components to cells, the live cluster state and polled API calls.

import { useLayoutEffect, useReducer, useRef, useState } from "preact/hooks";
import type { ReadableCell } from "../../lib/index.ts";
import { type Lasting, type Live, type Polled, poll } from "../model/index.ts";
import { type Page, usePage } from "./page.ts";

/** Returns a function that schedules a re-render. Repeated calls are batched. */
export function useRedraw(): () => void {
  const [, redraw] = useReducer<number, void>((count) => count + 1, 0);
  return redraw;
}

export function useCell<T>(cell: ReadableCell<T>): T {
  const redraw = useRedraw();
  useLayoutEffect(() => cell.subscribe(redraw), [cell]);
  return cell.get();
}

/** Runs the selector `read` on each change of `cell`, and re-renders only if an element differs. */
export function useParts<const Parts extends readonly unknown[]>(
  cell: ReadableCell<unknown>,
  read: () => Parts,
): Parts {
  const redraw = useRedraw();
  const parts = read();
  const drawn = useRef({ parts, read });
  drawn.current = { parts, read };
  useLayoutEffect(
    () => cell.subscribe(() => areSame(drawn.current.parts, drawn.current.read()) || redraw()),
    [cell],
  );
  return parts;
}

/** Selects the cluster data that a component shows. Other changes do not re-render it. */
export function useLive<const Parts extends readonly unknown[]>(
  read: (live: Live) => Parts,
): Parts {
  const { live } = usePage();
  return useParts(live.changes, () => read(live));
}

/**
 * Like {@link useLive}, but updates at most once a second, so that a scrolling list stays readable.
 */
export function usePaced<Row>(read: (live: Live) => readonly Row[]): readonly Row[] {
  const { live } = usePage();
  const [rows, setRows] = useState(() => read(live));
  useWhileSeen(async ({ clock, signal }) => {
    let [shown, freeAtMs, isWaiting] = [rows, 0, false];
    const show = (next: readonly Row[]) => {
      [shown, freeAtMs, isWaiting] = [next, clock.monotonic() + 1_000, false];
      setRows(next);
    };
    const look = () => {
      if (isWaiting) return;
      const next = read(live);
      if (areSame(shown, next)) return;
      const earlyMs = freeAtMs - clock.monotonic();
      if (earlyMs <= 0) return show(next);
      isWaiting = true;
      // Rejects only on abort.
      clock.sleep(earlyMs, { signal }).then(
        () => show(read(live)),
        () => undefined,
      );
    };
    signal.addEventListener("abort", live.changes.subscribe(look));
    look();
  }, []);
  return rows;
}

export function areSame(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((part, at) => part === b[at]);
}

/**
 * Runs `work` while the component is mounted and the tab is visible. Restarts it when `keys`
 * change.
 */
export function useWhileSeen(
  work: (lasting: Lasting) => Promise<unknown>,
  keys: readonly unknown[],
): void {
  const { isSeen, clock } = usePage();
  const seen = useCell(isSeen);
  useLayoutEffect(() => {
    if (!seen) return;
    const over = new AbortController();
    work({ clock, signal: over.signal }).catch((error: unknown) => {
      if (!over.signal.aborted) reportError(error);
    });
    return () => over.abort();
  }, [seen, ...keys]);
}

/** Polls the API, and refetches when `keys` change. Undefined until the first response. */
export function useAnswer<T>(
  ask: (client: Page["client"], signal: AbortSignal) => Promise<T>,
  keys: readonly unknown[],
  everyMs: number,
): Polled<T> | undefined {
  const { client } = usePage();
  const [answer, setAnswer] = useState<Polled<T>>();
  useWhileSeen(
    (lasting) => poll((signal) => ask(client, signal), setAnswer, { ...lasting, everyMs }),
    keys,
  );
  return answer;
}

/** The `usePolled` interval for data that does not change on its own. */
export const seldomMs = 3_600_000;

/** Debounces a value, such as typed input. */
export function useSettled<T>(value: T): T {
  const [settled, setSettled] = useState(value);
  useWhileSeen(
    ({ clock, signal }) => clock.sleep(250, { signal }).then(() => setSettled(value)),
    [value],
  );
  return settled;
}
