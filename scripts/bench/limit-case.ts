import { type Case, toCase } from "./report.ts";

type Limit = { readonly unit: string; readonly limit: number; readonly isTarget?: boolean };

/** Creates a benchmark case whose median must stay within a fixed limit. */
export function limitCase(
  name: string,
  ours: readonly number[],
  { unit, limit, isTarget = true }: Limit,
): Case {
  const peer = ours.map(() => limit);
  const bar = isTarget ? 1 : null;
  return toCase({ name, unit, better: "less", ours, peer, peerName: "limit", bar });
}

/** Creates a case for a count that must be zero. */
export function neverCase(name: string, count: number): Case {
  const ratio = count === 0 ? 1 : 0;
  const base = limitCase(name, [count], { unit: "total", limit: 0 });
  return { ...base, ratio, spread: [ratio, ratio], holds: count === 0 };
}
