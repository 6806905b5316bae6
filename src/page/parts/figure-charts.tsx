import { useMemo } from "preact/hooks";
import type { FigureHistory, Figures, LiveNode } from "../../api/index.ts";
import {
  cpuText,
  figuresEveryMs,
  latencyText,
  msOf,
  percentText,
  rateText,
  sizeText,
} from "../../views/index.ts";
import { useAnswer } from "../hooks.ts";
import { Answered, Silent } from "./bits.tsx";
import { Chart, type ChartProps, type Moment } from "./chart.tsx";
import { failedShare } from "./service-table.tsx";

/** The time axis begins with the first known figure, but has at least so many steps. */
const leastSteps = 18;

type SeriesOf = (name: keyof Figures) => ChartProps["values"];
type Drawn = Omit<ChartProps, "fromMs" | "stepMs">;

type ChartsProps = {
  /** `service/shop/web`, `task/shop/web.2` or `node/n1`. */
  readonly object: string;
  readonly moments?: readonly Moment[];
  /** Not one of many, each of which would say whose share is missing. */
  readonly isAlone?: boolean;
  readonly charts: (seriesOf: SeriesOf) => readonly Drawn[];
};

/** The last hour of an object. */
export function Charts({ object, moments = [], isAlone, charts }: ChartsProps) {
  const answer = useAnswer(
    (client, signal) => client.call("figureHistory", { query: { object }, signal }),
    [object],
    figuresEveryMs,
  );
  // A view is drawn far more often than figures come.
  return useMemo(
    () => (
      <Answered answer={answer}>
        {(history) => {
          const { seriesOf, ...axis } = trimmed(history);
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
    [answer, moments[0]?.label],
  );
}

function trimmed({ series, from, stepMs }: FigureHistory) {
  const lists = Object.values(series);
  const length = Math.max(0, ...lists.map((list) => list.length));
  const firsts = lists.map((list) => list.findIndex((value) => value !== null));
  const start = Math.min(length - leastSteps, ...firsts.filter((first) => first >= 0));
  const seriesOf: SeriesOf = (name) =>
    Array.from({ length: length - start }, (_, at) => series[name]?.[start + at] ?? null);
  return { seriesOf, fromMs: msOf(from) + start * stepMs, stepMs };
}

/** Requests where there are any, and what it uses. */
export function workCharts(seriesOf: SeriesOf): readonly Drawn[] {
  const requests = seriesOf("requestsPerSecond");
  const failed = seriesOf("failuresPerSecond").map((each, at) => failedShare(each, requests[at]));
  const memory = seriesOf("memoryBytes");
  const most = Math.max(2 ** 20, ...memory.map((bytes) => bytes ?? 0));
  const traffic: readonly Drawn[] = [
    { title: "Requests a second", values: requests, format: rateText },
    { title: "Failed", values: failed, format: percentText, least: 5, isBad: true },
    { title: "Slowest 5% take", values: seriesOf("p95Ms"), format: latencyText },
  ];
  return [
    ...(requests.some((rate) => rate) ? traffic : []),
    { title: "CPU", values: seriesOf("cpuMillis"), format: cpuText, least: 50 },
    {
      title: "Memory",
      values: memory,
      format: sizeText,
      top: 2 ** Math.ceil(Math.log2(most * 1.25)),
    },
  ];
}

export function requestChart(title: string): ChartsProps["charts"] {
  return (seriesOf) => [{ title, values: seriesOf("requestsPerSecond"), format: rateText }];
}

/** Against what the machine has, and what is reserved of it. */
export function machineCharts({ cpu, memory }: LiveNode): ChartsProps["charts"] {
  return (seriesOf) => [
    {
      ...{ title: "CPU", values: seriesOf("cpuMillis"), format: cpuText, top: cpu.capacityMillis },
      level: { value: cpu.reservedMillis, label: "reserved" },
    },
    {
      ...{ title: "Memory", values: seriesOf("memoryBytes"), format: sizeText },
      top: memory.capacityBytes,
      level: { value: memory.reservedBytes, label: "reserved" },
    },
  ];
}
