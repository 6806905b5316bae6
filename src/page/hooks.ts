import { useLayoutEffect, useReducer, useState } from "preact/hooks";
import type { ReadableCell } from "../kernel/index.ts";
import { type Lasting, type Polled, poll } from "../views/index.ts";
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
