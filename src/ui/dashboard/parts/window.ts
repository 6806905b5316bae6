// List virtualization for rows of variable height.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useRedraw } from "../hooks.ts";

/** Shorter lists are rendered in full, so that the browser's search works. */
const mostWhole = 50;
/** The rendered range moves in steps of this size, and overscans by at least one step. */
const stepPx = 160;

/**
 * Returns the rows in or near the viewport, and the padding that replaces the others. An unmeasured
 * row counts as `minRowPx`. The children of `containerRef` must be the shown rows, apart from
 * `aria-hidden` ones.
 */
export function useWindow<Row extends { readonly id: string | number }, Holder extends HTMLElement>(
  rows: readonly Row[],
  { leastPx, isAtEnd = false }: { readonly leastPx: number; readonly isAtEnd?: boolean },
) {
  const holder = useRef<Holder>(null);
  const { current: heights } = useRef(new Map<Row["id"], number>());
  const [seen, setSeen] = useState({ topPx: 0, heightPx: innerHeight, widthPx: innerWidth });
  const redraw = useRedraw();
  const isWhole = rows.length <= mostWhole;
  const heightOf = ({ id }: Row) => heights.get(id) ?? leastPx;
  // Fast path for tables: with equal heights, rows outside the viewport are not visited.
  const isEven = heights.size === 0;
  const totalPx = isEven
    ? rows.length * leastPx
    : rows.reduce((sum, row) => sum + heightOf(row), 0);
  const lastTopPx = totalPx - seen.heightPx;
  const topPx = isAtEnd ? lastTopPx : Math.min(seen.topPx, lastTopPx);
  const [fromPx, toPx] = isWhole
    ? [0, totalPx]
    : [topPx - stepPx, topPx + seen.heightPx + 2 * stepPx];

  let first = isEven ? Math.max(0, Math.floor(fromPx / leastPx)) : 0;
  let beforePx = first * leastPx;
  for (let row = rows[0]; row && beforePx + heightOf(row) < fromPx; row = rows[++first]) {
    beforePx += heightOf(row);
  }
  let [end, endPx] = [first, beforePx];
  for (let row = rows[end]; row && endPx < toPx; row = rows[++end]) endPx += heightOf(row);
  const shown = rows.slice(first, end);

  const follow = () => {
    const top = -(holder.current?.getBoundingClientRect().top ?? 0);
    const nowPx = Math.floor(top / stepPx) * stepPx;
    setSeen((old) =>
      old.topPx === nowPx && old.heightPx === innerHeight && old.widthPx === innerWidth
        ? old
        : { topPx: nowPx, heightPx: innerHeight, widthPx: innerWidth },
    );
  };
  // A new width changes the line wrapping.
  useLayoutEffect(() => heights.clear(), [seen.widthPx]);
  useLayoutEffect(() => {
    if (isWhole) return;
    // Bound the cache, since rows come and go.
    if (heights.size > 2 * rows.length) heights.clear();
    const elements = [...(holder.current?.children ?? [])].filter((each) => !each.ariaHidden);
    shown.forEach(({ id }, at) => {
      const height = (elements[at] as HTMLElement | undefined)?.offsetHeight ?? leastPx;
      if (height === leastPx) heights.delete(id);
      else heights.set(id, height);
    });
    follow();
    // The measured heights may put other rows in the viewport.
    if (rows.reduce((sum, row) => sum + heightOf(row), 0) !== totalPx) redraw();
  }, [isWhole, shown[0]?.id, shown.at(-1)?.id, shown.length, seen]);
  useLayoutEffect(() => {
    const over = new AbortController();
    for (const kind of ["scroll", "resize"]) {
      addEventListener(kind, follow, { capture: true, signal: over.signal });
    }
    return () => over.abort();
  }, []);
  const [before, after] = [`${beforePx}px`, `${totalPx - endPx}px`];
  return { holder, shown, first, before, after, widthPx: seen.widthPx };
}
