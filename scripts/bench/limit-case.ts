import { type Case, toCase } from "./report.ts";

type Limited = { readonly unit: string; readonly limit: number; readonly isBar?: boolean };

/** A figure whose median has to stay within a fixed limit. */
export function limitCase(
  name: string,
  ours: readonly number[],
  { unit, limit, isBar = true }: Limited,
): Case {
  const peer = ours.map(() => limit);
  const bar = isBar ? 1 : null;
  return toCase({ name, unit, better: "less", ours, peer, peerName: "limit", bar });
}

/** A count of what must never happen. */
export function neverCase(name: string, count: number): Case {
  const ratio = count === 0 ? 1 : 0;
  const counted = limitCase(name, [count], { unit: "in all", limit: 0 });
  return { ...counted, ratio, spread: [ratio, ratio], holds: count === 0 };
}
