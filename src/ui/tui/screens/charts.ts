// Renders an object's metric history as sparklines.

import type { MetricHistory, MetricValues } from "../../../api/contract/index.ts";
import { formatDurationCompact } from "../../../lib/units.ts";
import {
  formatCpuUseCell,
  formatLatencyCell,
  formatPercentCell,
  formatRateCell,
  formatSizeCell,
  formatThroughputCell,
  parseTimestamp,
  type Tone,
} from "../../model/index.ts";
import { sparkline } from "../glyphs.ts";
import { blank, quiet, span } from "../line.ts";
import { type Row, row, section } from "../screen-content.ts";

type Chart = {
  readonly metric: keyof MetricValues;
  readonly label: string;
  readonly format: (value: number | null | undefined) => string;
  /** Hides the chart while all values are 0, and otherwise sets its colour. */
  readonly unlessZero?: Tone;
};

const charts: readonly Chart[] = [
  { metric: "requestsPerSecond", label: "requests/s", format: formatRateCell },
  {
    metric: "failuresPerSecond",
    label: "failures/s",
    format: formatRateCell,
    unlessZero: "broken",
  },
  { metric: "p95Ms", label: "p95 latency", format: formatLatencyCell },
  { metric: "cpuMillis", label: "CPU", format: formatCpuUseCell },
  {
    metric: "throttledPercent",
    label: "throttled",
    format: formatPercentCell,
    unlessZero: "broken",
  },
  { metric: "memoryBytes", label: "memory", format: formatSizeCell },
  {
    metric: "receivedBytesPerSecond",
    label: "received",
    format: formatThroughputCell,
    unlessZero: "plain",
  },
  {
    metric: "sentBytesPerSecond",
    label: "sent",
    format: formatThroughputCell,
    unlessZero: "plain",
  },
];

const labelWidth = 22;

/** The newest value is at the right. Each column shows the maximum of its steps. */
export function chartRows(
  history: MetricHistory | undefined,
  {
    width,
    changedAt,
    now,
  }: {
    readonly width: number;
    readonly changedAt?: string;
    /** Current values, to match the rest of the screen. The last step is only an average. */
    readonly now?: Partial<MetricValues>;
  },
): readonly Row[] {
  if (history === undefined) return [];
  const known = charts
    .map((chart) => ({ ...chart, values: history.series[chart.metric] ?? [] }))
    .filter(({ values, unlessZero }) =>
      values.some((value) => (unlessZero ? value : value !== null)),
    );
  if (known.length === 0) return [];
  const end = Math.max(...known.map(({ values }) => values.length));
  const steps =
    end - Math.min(...known.map(({ values }) => values.findIndex((each) => each !== null)));
  const perColumn = Math.ceil(steps / Math.max(8, Math.min(90, width - labelWidth - 14)));
  const columns = Math.ceil(steps / perColumn);
  const rows = known.map(({ metric, label, format, values, unlessZero }) => {
    const highest = Array.from({ length: columns }, (_, column) => {
      const to = end - (columns - 1 - column) * perColumn;
      const bucket = values
        .slice(Math.max(0, to - perColumn), to)
        .filter((value) => value !== null);
      return bucket.length === 0 ? null : Math.max(...bucket);
    });
    return row(
      quiet(`  ${label.padEnd(11)}`),
      span(`${format(now ? now[metric] : values[end - 1]).padStart(7)}  `),
      span(sparkline(highest), unlessZero),
      quiet(`  max ${format(Math.max(...highest.map((value) => value ?? 0)))}`),
    );
  });
  const step =
    changedAt === undefined
      ? -1
      : (parseTimestamp(changedAt) - parseTimestamp(history.from)) / history.stepMs;
  const column = columns - 1 - Math.floor(Math.max(0, end - 1 - step) / perColumn);
  const mark =
    step >= 0 && column >= 0 ? [row(blank(labelWidth + column), quiet("↑ changed"))] : [];
  return section(`Last ${formatDurationCompact(steps * history.stepMs)}`, [...rows, ...mark]);
}
