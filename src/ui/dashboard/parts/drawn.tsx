import { Fragment, type VNode } from "preact";
import { useRef } from "preact/hooks";
import { areSame } from "../hooks.ts";

/** Reuses a row's element while its keys are unchanged, so that Preact skips it. */
export function useDrawn<Row extends { readonly id: string }>(
  rows: readonly Row[],
  keysOf: (row: Row, at: number) => readonly unknown[],
  draw: (row: Row, at: number) => VNode,
): readonly VNode[] {
  const kept = useRef(
    new Map<string, { readonly keys: readonly unknown[]; readonly element: VNode }>(),
  );
  const before = kept.current;
  kept.current = new Map();
  return rows.map((row, at) => {
    const [old, keys] = [before.get(row.id), keysOf(row, at)];
    const drawn =
      old && areSame(old.keys, keys)
        ? old
        : { keys, element: <Fragment key={row.id}>{draw(row, at)}</Fragment> };
    kept.current.set(row.id, drawn);
    return drawn.element;
  });
}
