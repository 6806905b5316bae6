// Fetches the metric history of a service, task or node, and charts it.

import { useMemo } from "preact/hooks";
import type { LiveNode, MetricHistory, MetricValues } from "../../../api/contract/index.ts";
import {
  cpuUseText,
  failedShare,
  figuresEveryMs,
  latencyText,
  msOf,
  percentText,
  rateText,
  sizeText,
} from "../../model/index.ts";
import { useAnswer } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Answered, Silent } from "./bits.tsx";
import { Chart, type ChartProps, type Moment } from "./chart.tsx";

/** The time axis starts at the first known value, but spans at least this many steps. */
const leastSteps = 18;

type SeriesOf = (name: keyof MetricValues) => Pick<ChartProps, "values" | "now">;
type Drawn = Omit<ChartProps, "fromMs" | "stepMs">;

type ChartsProps = {
  /** `service/shop/web`, `task/shop/web.2` or `node/n1`. */
  readonly object: string;
  /** Needed for a task, since two share a name during an update. */
  readonly taskId?: string;
  readonly moments?: readonly Moment[];
  /** Shows the note about unreachable nodes. Off where several charts would repeat it. */
  readonly isAlone?: boolean;
  readonly charts: (seriesOf: SeriesOf) => readonly Drawn[];
};

/** Charts the last hour of an object. */
export function Charts({ object, taskId, moments = [], isAlone, charts }: ChartsProps) {
  const figures = usePage().figures.get();
  const now = taskId === undefined ? figures.of(object) : figures.ofTask({ id: taskId });
  const answer = useAnswer(
    (client, signal) => client.call("figureHistory", { query: { object }, signal }),
    [object],
    figuresEveryMs,
  );
  // Screens render far more often than metrics arrive.
  return useMemo(
    () => (
      <Answered answer={answer}>
        {(history) => {
          const { seriesOf, ...axis } = trimmed(history, now);
          return (
            <div>
              <div class="charts">
                {charts(seriesOf).map((chart) => (
                  <Chart key={chart.title} {...chart} {...axis} moments={moments} />
                ))}
              </div>
              {isAlone && <Silent nodes={history.unreachable} />}
            </div>
          );
        }}
      </Answered>
    ),
    [answer, now, taskId, moments[0]?.label],
  );
}

function trimmed({ series, from, stepMs }: MetricHistory, now: MetricValues | undefined) {
  const lists = Object.values(series);
  const length = Math.max(0, ...lists.map((list) => list.length));
  const firsts = lists.map((list) => list.findIndex((value) => value !== null));
  const start = Math.min(length - leastSteps, ...firsts.filter((first) => first >= 0));
  const seriesOf: SeriesOf = (name) => ({
    values: Array.from({ length: length - start }, (_, at) => series[name]?.[start + at] ?? null),
    now: now?.[name],
  });
  return { seriesOf, fromMs: msOf(from) + start * stepMs, stepMs };
}

/** CPU and memory charts, preceded by request charts if there is traffic. */
export function workCharts(seriesOf: SeriesOf): readonly Drawn[] {
  const requests = seriesOf("requestsPerSecond");
  const failures = seriesOf("failuresPerSecond");
  const failed = {
    values: failures.values.map((each, at) => failedShare(each, requests.values[at])),
    now: failedShare(failures.now, requests.now),
  };
  const memory = seriesOf("memoryBytes");
  const most = Math.max(2 ** 20, ...memory.values.map((bytes) => bytes ?? 0));
  const traffic: readonly Drawn[] = [
    { title: "Requests per second", ...requests, format: rateText },
    { title: "Failed", ...failed, format: percentText, least: 5, isBad: true },
    { title: "Latency (p95)", ...seriesOf("p95Ms"), format: latencyText },
  ];
  return [
    ...(requests.values.some((rate) => rate) ? traffic : []),
    { title: "CPU", ...seriesOf("cpuMillis"), format: cpuUseText, least: 50 },
    {
      title: "Memory",
      ...memory,
      format: sizeText,
      top: 2 ** Math.ceil(Math.log2(most * 1.25)),
    },
  ];
}

export function requestChart(title: string): ChartsProps["charts"] {
  return (seriesOf) => [{ title, ...seriesOf("requestsPerSecond"), format: rateText }];
}

/** CPU and memory charts, scaled to the node's capacity and showing its reservations. */
export function machineCharts({ cpu, memory }: LiveNode): ChartsProps["charts"] {
  return (seriesOf) => [
    {
      ...{ title: "CPU", ...seriesOf("cpuMillis"), format: cpuUseText, top: cpu.capacityMillis },
      level: { value: cpu.reservedMillis, label: "reserved" },
    },
    {
      ...{ title: "Memory", ...seriesOf("memoryBytes"), format: sizeText },
      top: memory.capacityBytes,
      level: { value: memory.reservedBytes, label: "reserved" },
    },
  ];
}
