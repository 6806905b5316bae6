import { Fragment, type VNode } from "preact";
import { useRef } from "preact/hooks";
import { shallowEqual } from "../hooks.ts";

/** Reuses a row's element while its keys are unchanged, so that Preact skips it. */
export function useMemoizedRows<Row extends { readonly id: string }>(
  rows: readonly Row[],
  keysOf: (row: Row, at: number) => readonly unknown[],
  renderRow: (row: Row, at: number) => VNode,
): readonly VNode[] {
  const cache = useRef(
    new Map<string, { readonly keys: readonly unknown[]; readonly element: VNode }>(),
  );
  const before = cache.current;
  cache.current = new Map();
  return rows.map((row, at) => {
    const [old, keys] = [before.get(row.id), keysOf(row, at)];
    const entry =
      old && shallowEqual(old.keys, keys)
        ? old
        : { keys, element: <Fragment key={row.id}>{renderRow(row, at)}</Fragment> };
    cache.current.set(row.id, entry);
    return entry.element;
  });
}
