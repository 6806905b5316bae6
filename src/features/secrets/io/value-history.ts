// Tracks the earlier values of a Kubernetes Secret, and which an earlier cluster key could read.

import { hash } from "node:crypto";

/** Helm keeps ten revisions by default, so this covers a few rotating keys in each. */
const maxEarlierDigests = 64;
const maxExposedDigests = 1_024;
const digestLength = 22;

/** Digests of values that the Secret has had. They are sealed with its content. */
export type ValueHistory = {
  /** Replaced values that only the present cluster key protects. */
  readonly earlier: readonly string[];
  readonly exposed: readonly string[];
};

type Values = ReadonlyMap<string, Uint8Array>;

type PreviousContent = {
  readonly values: Values;
  readonly history?: ValueHistory | undefined;
  readonly opensWithEarlierKey: boolean;
};

/** Returns the history to store with `next`, which replaces `previous`. */
export function extendHistory(previous: PreviousContent, next: Values): ValueHistory {
  const { earlier = [], exposed = [] } = previous.history ?? {};
  const known = [...earlier, ...listDigests(previous.values)];
  // Earlier values count too: the old state has them in the records of a Helm release.
  if (previous.opensWithEarlierKey)
    return { earlier: [], exposed: keepLast([...exposed, ...known], maxExposedDigests) };
  const kept = new Set(listDigests(next));
  const replaced = known.filter((digest) => !kept.has(digest));
  return { earlier: keepLast(replaced, maxEarlierDigests), exposed };
}

export function listExposedKeys(values: Values, { exposed }: ValueHistory): string[] {
  const digests = new Set(exposed);
  return [...values].filter(([, value]) => digests.has(digestOf(value))).map(([key]) => key);
}

/** Returns the keys of `next` with a value that the Secret had before, and no longer has. */
export function listSupersededKeys(
  { values, history }: Pick<PreviousContent, "values" | "history">,
  next: Values,
): string[] {
  const { earlier = [], exposed = [] } = history ?? {};
  const replaced = new Set([...earlier, ...exposed]).difference(new Set(listDigests(values)));
  return [...next].filter(([, value]) => replaced.has(digestOf(value))).map(([key]) => key);
}

function listDigests(values: Values): string[] {
  return [...values.values()].filter((value) => value.length > 0).map(digestOf);
}

function digestOf(value: Uint8Array): string {
  return hash("sha256", value, "base64").slice(0, digestLength);
}

/** Drops duplicates, and then the oldest entries. */
function keepLast(digests: readonly string[], count: number): string[] {
  return [...new Set(digests.toReversed())].slice(0, count).toReversed();
}
