// The types of a benchmark, and the computation and formatting of its results.

import { availableParallelism, loadavg } from "node:os";

export type BenchOptions = {
  readonly rounds: number;
  /** The duration of one measurement. */
  readonly seconds: number;
  /** The names of the loads to run. */
  readonly loads: readonly string[];
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
};

export type Bench = {
  readonly name: string;
  readonly summary: string;
  readonly loads: readonly string[];
  /** Those of `loads` that run only if `--only` names them. */
  readonly optInLoads?: readonly string[];
  readonly defaults: Pick<BenchOptions, "rounds" | "seconds">;
  readonly run: (options: BenchOptions) => Promise<readonly Case[]>;
};

/** One measurement of Skein and the same measurement of a peer. */
export type Case = {
  readonly case: string;
  readonly unit: string;
  /** Medians over the rounds. */
  readonly ours: number;
  readonly peer: number;
  readonly peerName: string;
  /**
   * Above 1 means that Skein is better, also for times. It is the median of the per-round ratios,
   * since a disturbance of the host affects both halves of a round.
   */
  readonly ratio: number;
  /** The lowest and the highest ratio of a round. */
  readonly spread: readonly [number, number];
  /** The target ratio, or null for an informational case. The key is part of the JSON output. */
  readonly bar: number | null;
  readonly holds: boolean;
  readonly samples: { readonly ours: readonly number[]; readonly peer: readonly number[] };
};

type Measured = {
  readonly name: string;
  readonly unit: string;
  readonly better: "more" | "less";
  readonly ours: readonly number[];
  readonly peer: readonly number[];
  readonly peerName: string;
  readonly bar: number | null;
};

export function toCase({ name, unit, better, ours, peer, peerName, bar }: Measured): Case {
  const ratios = ours.map((own, round) => {
    const other = peer[round] ?? Number.NaN;
    return better === "more" ? own / other : other / own;
  });
  const ratio = median(ratios);
  return {
    case: name,
    unit,
    ours: roundToPrecision(median(ours)),
    peer: roundToPrecision(median(peer)),
    peerName,
    ratio: roundToPrecision(ratio),
    spread: [roundToPrecision(Math.min(...ratios)), roundToPrecision(Math.max(...ratios))],
    bar,
    // NaN meets no target.
    holds: bar === null || ratio >= bar,
    samples: { ours: ours.map(roundToPrecision), peer: peer.map(roundToPrecision) },
  };
}

/** Creates a lower-is-better case without a peer. Without a limit it is informational. */
export function compareWithLimit(
  name: string,
  unit: string,
  ours: readonly number[],
  limit?: number,
): Case {
  const peer = ours.map((own) => limit ?? own);
  const [peerName, bar] = limit === undefined ? ["", null] : ["the limit", 1];
  return toCase({ name, unit, better: "less", ours, peer, peerName, bar });
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((left, right) => left - right);
  const upper = sorted[sorted.length >> 1] ?? Number.NaN;
  if (sorted.length % 2 === 1) return upper;
  return (upper + (sorted[(sorted.length >> 1) - 1] ?? Number.NaN)) / 2;
}

function roundToPrecision(value: number): number {
  return Number(value.toPrecision(4));
}

export function formatResults(bench: string, cases: readonly Case[]): string {
  const rows = cases.map(
    ({ case: name, unit, ours, peer, peerName, ratio, spread, bar, holds }) => [
      name,
      `${formatNumber(ours)} ${unit}`,
      `${peerName} ${formatNumber(peer)}`,
      ratio.toFixed(2),
      spread.map((edge) => edge.toFixed(2)).join("-"),
      bar === null ? "" : `${holds ? "holds" : "MISSED"} ${bar.toFixed(2)}`,
    ],
  );
  const table = [["case", "ours", "peer", "ratio", "spread", "target"], ...rows];
  const widths = [0, 1, 2, 3, 4, 5].map((column) =>
    Math.max(...table.map((row) => row[column]?.length ?? 0)),
  );
  const lines = table.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .trimEnd(),
  );
  const missed = cases.filter(({ holds }) => !holds).length;
  const withTarget = cases.filter(({ bar }) => bar !== null).length;
  const verdict =
    missed === 0 ? `all ${withTarget} targets met` : `${missed} of ${withTarget} targets missed`;
  return [...lines, "", `${bench}: ${verdict}. A ratio above 1 is better than the peer.`].join(
    "\n",
  );
}

function formatNumber(value: number): string {
  return value >= 1_000 ? Math.round(value).toLocaleString("en-US") : String(value);
}

/** Describes the host's load, with a warning if it is high enough to distort results. */
export function describeLoad(): string {
  const [lastMinute = 0] = loadavg();
  const cores = availableParallelism();
  const warning = lastMinute > cores / 2 ? ", TOO BUSY for numbers to be trusted" : "";
  return `${cores} cores, load average ${lastMinute.toFixed(2)}${warning}`;
}

/** Time for the JIT to finish. It runs on the proxy's only core, so its time would count. */
export const warmUpSeconds = 5;
