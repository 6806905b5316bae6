import type { Test } from "tap";

/**
 * Like `t.match`, but arrays must have the pattern's length. `t.match` accepts longer ones, and any
 * array for `[]`.
 */
export function matchWhole(t: Test, found: unknown, pattern: unknown, message = "matches"): void {
  t.equal(findLengthMismatch(found, pattern, ""), undefined, message);
  t.match(found, pattern, message);
}

/** Like {@link matchWhole}, but values must be equal, as for `t.hasStrict`. */
export function hasWhole(t: Test, found: unknown, pattern: unknown, message = "has"): void {
  t.equal(findLengthMismatch(found, pattern, ""), undefined, message);
  t.hasStrict(found, pattern, message);
}

/** Describes the first array whose length differs from the pattern's. */
function findLengthMismatch(found: unknown, pattern: unknown, path: string): string | undefined {
  if (typeof pattern !== "object" || pattern === null || pattern instanceof RegExp)
    return undefined;
  const given: Readonly<Record<string, unknown>> = Object(found);
  if (Array.isArray(pattern) && given["length"] !== pattern.length) {
    return `${path || "the list"} has ${given["length"]} items, not ${pattern.length}`;
  }
  for (const [key, value] of Object.entries(pattern)) {
    const mismatch = findLengthMismatch(given[key], value, `${path}.${key}`);
    if (mismatch !== undefined) return mismatch;
  }
  return undefined;
}
