// Defines the columns and sort orders of `skein top`.

import type { MetricsView, MetricValues } from "../../../../api/contract/index.ts";
import {
  formatCoresCell,
  formatCpuCell,
  formatLatencyCell,
  formatPercentCell,
  formatRateCell,
  formatSizeCell,
  formatThroughputCell,
  missingValue,
} from "../../../../ui/model/index.ts";
import { formatTable } from "../../../output/table.ts";

export type TopKind = "tasks" | "services" | "nodes" | "routes";

/** A metrics row. Node rows also carry capacity and reservations. */
export type TopRow = MetricsView["rows"][number] & {
  readonly cpuCapacityMillis?: number;
  readonly cpuReservedMillis?: number;
  readonly memoryCapacityBytes?: number;
  readonly memoryReservedBytes?: number;
};

type Column = readonly [heading: string, text: (row: TopRow) => string];

/** Returns `shop/web.2` for `task/shop/web.2`. */
export function rowName({ object }: TopRow): string {
  return object.slice(object.indexOf("/") + 1);
}

function formatShare(part: number | null, whole: number | undefined): string {
  return formatPercentCell(part === null || !whole ? null : (100 * part) / whole);
}

const cpu: Column = ["CPU", (row) => formatCpuCell(row.cpuMillis)];
const memory: Column = ["MEMORY", (row) => formatSizeCell(row.memoryBytes)];
const throttled: Column = ["THROTTLED", (row) => formatPercentCell(row.throttledPercent)];
const network: readonly Column[] = [
  ["NET IN", (row) => formatThroughputCell(row.receivedBytesPerSecond)],
  ["NET OUT", (row) => formatThroughputCell(row.sentBytesPerSecond)],
];
const requests: Column = ["REQ/S", (row) => formatRateCell(row.requestsPerSecond)];
const traffic: readonly Column[] = [
  requests,
  ["FAILED/S", (row) => formatRateCell(row.failuresPerSecond)],
  ["P50", (row) => formatLatencyCell(row.p50Ms)],
  ["P95", (row) => formatLatencyCell(row.p95Ms)],
  ["P99", (row) => formatLatencyCell(row.p99Ms)],
];

const columns: Readonly<Record<TopKind, readonly Column[]>> = {
  tasks: [
    ["TASK", rowName],
    ["NODE", (row) => row.node ?? missingValue],
    cpu,
    ["CPU/LIMIT", (row) => formatShare(row.cpuMillis, row.cpuLimitMillis)],
    throttled,
    memory,
    ["MEM/LIMIT", (row) => formatShare(row.memoryBytes, row.memoryLimitBytes)],
    ...network,
  ],
  services: [["SERVICE", rowName], cpu, throttled, memory, ...network, ...traffic],
  nodes: [
    ["NODE", rowName],
    ["CPUS", (row) => formatCoresCell(row.cpuCapacityMillis || null)],
    ["CPU REQ", (row) => formatCoresCell(row.cpuReservedMillis)],
    ["CPU USED", (row) => formatCpuCell(row.cpuMillis)],
    ["CPU%", (row) => formatShare(row.cpuMillis, row.cpuCapacityMillis)],
    ["MEMORY", (row) => formatSizeCell(row.memoryCapacityBytes || null)],
    ["MEM REQ", (row) => formatSizeCell(row.memoryReservedBytes)],
    ["MEM USED", (row) => formatSizeCell(row.memoryBytes)],
    ["MEM%", (row) => formatShare(row.memoryBytes, row.memoryCapacityBytes)],
    ...network,
    requests,
  ],
  routes: [
    ["ROUTE", rowName],
    ["SERVICE", (row) => (row.services ?? []).map((name) => `${row.namespace}/${name}`).join(",")],
    ...traffic,
  ],
};

const spare = ["NET OUT", "NET IN", "P50", "P99", "CPU/LIMIT", "THROTTLED", "CPU%", "MEM%"];

export function formatTopTable(kind: TopKind, rows: readonly TopRow[]): string {
  return formatTable(
    columns[kind].map(([heading]) => heading),
    rows.map((row) => columns[kind].map(([, text]) => text(row))),
    { spare },
  );
}

const weights: Readonly<Record<string, (row: MetricValues) => number | null>> = {
  cpu: (row) => row.cpuMillis,
  memory: (row) => row.memoryBytes,
  network: ({ receivedBytesPerSecond: received, sentBytesPerSecond: sent }) =>
    received === null ? null : received + (sent ?? 0),
  throttled: (row) => row.throttledPercent,
  requests: (row) => row.requestsPerSecond,
  failures: (row) => row.failuresPerSecond,
  latency: (row) => row.p95Ms,
};

/** Sorts descending, with unknown values last. Ties keep their order by name. */
export function sortTopRows(rows: readonly TopRow[], by: string): readonly TopRow[] {
  const weightOf = (row: TopRow) => weights[by]?.(row) ?? -1;
  return rows.toSorted((a, b) => weightOf(b) - weightOf(a));
}
