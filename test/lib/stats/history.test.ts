import t from "tap";
import { seededRandom, serviceKey } from "../../../src/lib/index.ts";
import {
  historySteps,
  latencyBoundsMs,
  MetricsHistory,
  type MetricsSample,
  RequestHistogram,
  stepMs,
  summarizeTraffic,
  summarizeUsage,
  sumTraffic,
  tickAt,
  toUsageRow,
} from "../../../src/lib/stats/index.ts";
import { matchWhole } from "../../match-whole.ts";

const web = serviceKey("shop", "web");
const all = () => true;

function sample(tasks: number, routes: number, name = "web"): MetricsSample {
  const some = <Row>(length: number, row: Row) =>
    Array.from({ length }, (_, at) => ({ service: web, name: `${name}.${at + 1}`, row }));
  return {
    node: toUsageRow({ cpuMillis: 900 }),
    tasks: some(tasks, toUsageRow({ cpuMillis: 10, throttledPercent: 5 })),
    routes: some(routes, [0, 2]),
  };
}

t.test("percentiles of merged histograms are within a bucket of the true ones", async (t) => {
  const random = seededRandom(7);
  for (let round = 0; round < 30; round += 1) {
    const histograms = [new RequestHistogram(), new RequestHistogram(), new RequestHistogram()];
    const scaleMs = 10 ** (4 * random.next() - 1);
    const times = Array.from(
      { length: 300 },
      () => Math.ceil(scaleMs * 8 * 30 ** random.next()) / 8,
    );
    for (const [at, ms] of times.entries()) histograms[at % 3]?.observe(200, tickAt(ms));
    const summary = summarizeTraffic(sumTraffic(histograms.map((each) => each.take() ?? [])));
    times.sort((a, b) => a - b);
    const bucketOf = (ms: number | null = 0) => latencyBoundsMs.findIndex((to) => (ms ?? 0) <= to);
    t.strictSame(
      [summary.p50Ms, summary.p95Ms, summary.p99Ms].map(bucketOf),
      [times[149], times[284], times[296]].map(bucketOf),
    );
  }
});

t.test("latency is null without requests, and capped at the last bucket's bound", async (t) => {
  t.match(summarizeTraffic([]), { requestsPerSecond: 0, p50Ms: null });
  const histogram = new RequestHistogram();
  histogram.observe(999, tickAt(3_600_000));
  t.match(summarizeTraffic(histogram.take()), { failuresPerSecond: 1, p50Ms: 60_000 });
});

t.test("a point sums the selected series, and a missed step is unknown", async (t) => {
  const history = new MetricsHistory();
  history.add(sample(3, 2), stepMs);
  history.add({ ...sample(0, 0), routes: undefined }, 2 * stepMs + 400);
  history.add(sample(1, 0), 4 * stepMs - 400);
  const points = history.select({ task: all, route: all });
  matchWhole(
    t,
    points.map(({ usage, traffic }) => ({
      ...summarizeUsage(usage),
      ...summarizeTraffic(traffic),
    })),
    [
      { cpuMillis: 30, throttledPercent: 5, memoryBytes: null, requestsPerSecond: 4 },
      { cpuMillis: null, requestsPerSecond: null },
      { cpuMillis: null, requestsPerSecond: null },
      { cpuMillis: 10, requestsPerSecond: 0 },
    ],
  );
  t.equal(summarizeUsage(history.select({ isNode: true })[0]?.usage).cpuMillis, 900);
});

t.test("200 tasks and 100 busy routes are kept for an hour in constant memory", async (t) => {
  const history = new MetricsHistory();
  const busy = sample(200, 100);
  const bytes = [1, 2].map((hour) => {
    for (let step = 0; step < historySteps; step += 1)
      history.add(busy, (hour * historySteps + step) * stepMs);
    return history.bytes;
  });
  t.equal(history.select({}).length, historySteps);
  t.equal(bytes[0], bytes[1]);
});

t.test(
  "constantly changing series shorten the history to stay within the memory limit",
  async (t) => {
    const maxBytes = 100_000;
    const history = new MetricsHistory(maxBytes);
    let peak = 0;
    for (let step = 1; step <= 2 * historySteps; step += 1) {
      history.add(sample(10, 10, `job${step}`), step * stepMs);
      peak = Math.max(peak, history.bytes);
    }
    t.ok(peak <= maxBytes && peak > maxBytes / 2, `${peak} bytes`);
    const points = history.select({ task: ({ name }) => name === `job${2 * historySteps}.1` });
    t.ok(points.length < 30 && points.at(-1)?.usage, "the newest steps are kept");
  },
);
