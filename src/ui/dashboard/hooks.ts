import { useLayoutEffect, useReducer, useRef, useState } from "preact/hooks";
import type { ReadableCell } from "../../lib/index.ts";
import { type Lasting, type Live, type Polled, poll } from "../model/index.ts";
import { type Page, usePage } from "./page.ts";

/** What has the component drawn again; once, however often it is called before that. */
export function useRedraw(): () => void {
  const [, redraw] = useReducer<number, void>((count) => count + 1, 0);
  return redraw;
}

export function useCell<T>(cell: ReadableCell<T>): T {
  const redraw = useRedraw();
  useLayoutEffect(() => cell.subscribe(redraw), [cell]);
  return cell.get();
}

/** What `read` gives. Whenever `cell` changes it is read again, and drawn only if a part differs. */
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

/** Names what a component shows of the cluster. Any other change passes it by. */
export function useLive<const Parts extends readonly unknown[]>(
  read: (live: Live) => Parts,
): Parts {
  const { live } = usePage();
  return useParts(live.changes, () => read(live));
}

/**
 * As {@link useLive}, for a list that moves down with each new row, and could not be read if it
 * moved all the time: a change is shown at once, and those of the next second together.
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
      // Rejects only by the abort.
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

/** Keeps `work` going while the component is there and its tab is seen; anew when `keys` change. */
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

/** What the API answers, asked again every so often and when `keys` change; at first nothing. */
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

/** For `useAnswer`, of what does not change by itself. */
export const seldomMs = 3_600_000;

/** `value`, once it has stayed the same for a moment: for what is typed. */
export function useSettled<T>(value: T): T {
  const [settled, setSettled] = useState(value);
  useWhileSeen(
    ({ clock, signal }) => clock.sleep(250, { signal }).then(() => setSettled(value)),
    [value],
  );
  return settled;
}
