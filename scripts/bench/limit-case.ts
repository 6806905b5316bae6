import { type Case, toCase } from "./report.ts";

type Limited = { readonly unit: string; readonly limit: number; readonly isBar?: boolean };

/** Creates a benchmark case whose median must stay within a fixed limit. */
export function limitCase(
  name: string,
  ours: readonly number[],
  { unit, limit, isBar = true }: Limited,
): Case {
  const peer = ours.map(() => limit);
  const bar = isBar ? 1 : null;
  return toCase({ name, unit, better: "less", ours, peer, peerName: "limit", bar });
}

/** Creates a case for a count that must be zero. */
export function neverCase(name: string, count: number): Case {
  const ratio = count === 0 ? 1 : 0;
  const counted = limitCase(name, [count], { unit: "total", limit: 0 });
  return { ...counted, ratio, spread: [ratio, ratio], holds: count === 0 };
}
