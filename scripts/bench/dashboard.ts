// The `dashboard` benchmark: the dashboard's load time, CPU and memory in a browser.

import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startDashboardRelay } from "../../src/ui/server/io/relay.ts";
import {
  launchBrowser,
  navigateTo,
  openInBrowser,
  type Relay,
  startRelay,
  whyNoBrowser,
} from "../dashboard/browser.ts";
import { DevToolsTab } from "../dashboard/devtools-tab.ts";
import { SimulatedWatch } from "./dashboard-watch.ts";
import { UnableToRun } from "./errors.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
} from "./report.ts";
import { SimulatedCluster } from "./watch/simulated-cluster.ts";

type Testbed = {
  readonly cluster: SimulatedCluster;
  readonly relay: Relay;
  /** Until then, service ages are shown in seconds, which renders a frame every second. */
  readonly agedAtMs: number;
};

const viewport = { width: 1_440, height: 900 };

const largeClusterLoads = {
  "first-large": measureLargeFirstView,
  change,
  "single-change": measureSingleChange,
  replaced,
  hour,
};

/** Runs the dashboard in Debian's chromium through `skein ui --web`. */
export const dashboardBench: Bench = {
  name: "dashboard",
  summary: "the dashboard in a browser: its first view, and its cost with 5,000 tasks",
  loads: ["first", ...Object.keys(largeClusterLoads)],
  // The metrics interval, so that every measurement includes one metrics refresh.
  defaults: { rounds: 5, seconds: 10 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  if (whyNoBrowser) throw new UnableToRun(`This benchmark ${whyNoBrowser}.`);
  options.log(describeLoad());
  const cases = options.loads.includes("first") ? [...(await first(options))] : [];
  const loads = Object.entries(largeClusterLoads).filter(([name]) => options.loads.includes(name));
  if (loads.length === 0) return cases;
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-dashboard-"));
  await using cluster = await SimulatedCluster.start({
    directory: directory.path,
    address: "127.0.223.1",
  });
  await using relay = startRelay(cluster.socketPath);
  const testbed = { cluster, relay, agedAtMs: performance.now() + 120_000 };
  for (const [, load] of loads) cases.push(...(await load(testbed, options)));
  return cases;
}

/** Connecting earlier would compete with the browser for cores. */
const undisturbedMs = 4_000;

/** Measures from the launch of a browser with an empty profile to its largest contentful paint. */
async function measureColdView(address: string, within = "main:has(tr[data-row])") {
  await using profile = await mkdtempDisposable(join(tmpdir(), "skein-profile-"));
  const launchMs = Date.now();
  await using started = openInBrowser(address, profile.path);
  await sleep(undisturbedMs);
  await using browser = await started.connect();
  const page = browser.contexts()[0]?.pages()[0];
  if (page === undefined) throw new Error("The browser has no page.");
  const paint = await page.evaluate<{ ms: number; originMs: number; isOfView: boolean }>(`
    new Promise((resolve) => new PerformanceObserver((list) => {
      const { startTime, element } = list.getEntries().at(-1);
      const isOfView = Boolean(element?.closest("${within}"));
      resolve({ ms: startTime, originMs: performance.timeOrigin, isOfView });
    }).observe({ type: "largest-contentful-paint", buffered: true }))`);
  if (!paint.isOfView) throw new Error(`The largest paint is not within ${within}.`);
  const bytes = await page.evaluate<number>(`performance.getEntries()
    .filter(({ name }) => /\\/assets\\/|#/.test(name)).reduce((sum, it) => sum + it.encodedBodySize, 0)`);
  return { ms: paint.ms, withLaunchMs: paint.originMs + paint.ms - launchMs, kB: bytes / 1_000 };
}

async function measureColdViews(relay: Relay, rounds: number, between?: () => Promise<unknown>) {
  const views: Awaited<ReturnType<typeof measureColdView>>[] = [];
  for (let round = 0; round < rounds; round += 1) {
    views.push(await measureColdView(await relay.address()));
    await between?.();
  }
  return (metric: keyof (typeof views)[number]) => views.map((view) => view[metric]);
}

async function first({ rounds }: BenchOptions): Promise<readonly Case[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-dashboard-"));
  const size = { nodes: 5, tasks: 100, services: 20 };
  await using cluster = await SimulatedCluster.start({
    directory: directory.path,
    address: "127.0.223.2",
    size,
  });
  await using relay = startRelay(cluster.socketPath);
  // In a checkout, the first request bundles the dashboard.
  await measureColdView(await relay.address());
  await using oneWord = createServer((_, response) => response.end("<!doctype html><h1>Word</h1>"));
  await once(oneWord.listen(0, "127.0.0.1"), "listening");
  const { port } = oneWord.address() as AddressInfo;
  const baseline: number[] = [];
  const all = await measureColdViews(relay, rounds, async () => {
    baseline.push((await measureColdView(`http://127.0.0.1:${port}/`, "h1")).withLaunchMs);
  });
  return [
    compareWithLimit("first view of 100 tasks, from navigation", "ms", all("ms")),
    compareWithLimit(
      "the same from the start of the browser's process",
      "ms",
      all("withLaunchMs"),
      1_000,
    ),
    compareWithLimit("a page of one word, from the same start", "ms", baseline),
    compareWithLimit("its files, compressed", "kB", all("kB"), 60),
  ];
}

async function measureLargeFirstView({ relay }: Testbed, { rounds }: BenchOptions) {
  // The first request bundles the dashboard.
  await measureColdView(await relay.address());
  return [
    compareWithLimit(
      "first view of 5,000 tasks",
      "ms",
      (await measureColdViews(relay, rounds))("ms"),
    ),
  ];
}

/** Chromium's metrics. The total includes reading, painting and committing frames. */
const work = {
  whole: ["TaskDuration"],
  untilLayout: ["ScriptDuration", "RecalcStyleDuration", "LayoutDuration"],
};

/** Returns the CPU time of the tab's main thread. */
async function busyMs(tab: DevToolsTab): Promise<Record<keyof typeof work, number>> {
  type Metrics = { readonly metrics: readonly { readonly name: string; readonly value: number }[] };
  const { metrics } = await tab.send<Metrics>("Performance.getMetrics");
  const msOf = (options: string) =>
    1_000 * (metrics.find(({ name }) => name === options)?.value ?? Number.NaN);
  const sumOf = (names: readonly string[]) => names.reduce((sum, name) => sum + msOf(name), 0);
  return { whole: sumOf(work.whole), untilLayout: sumOf(work.untilLayout) };
}

type Pace = {
  readonly address: string;
  readonly apartMs: number;
  readonly order?: "restartOne" | "replaceOne";
};

/** Measures a change with its events, minus the idle cost of ages and metrics for the same time. */
async function measureChanges(
  { cluster, relay }: Testbed,
  { rounds, seconds, signal, log }: BenchOptions,
  { address, apartMs, order = "restartOne" }: Pace,
) {
  await using tab = await DevToolsTab.open(await relay.address(), viewport);
  await tab.send("Performance.enable", { timeDomain: "threadTicks" });
  const count = Math.max(1, Math.round((1_000 * seconds) / apartMs));
  const spentOn = async (each: () => unknown) => {
    const before = await busyMs(tab);
    for (let done = 0; done < count; done += 1) {
      await Promise.all([each(), sleep(apartMs, 0, { signal })]);
    }
    const { whole, untilLayout } = await busyMs(tab);
    return { whole: whole - before.whole, untilLayout: untilLayout - before.untilLayout };
  };
  const changeOne = () => cluster.request(order);
  await tab.navigate(address);
  await spentOn(changeOne);
  const [changes, layouts, rests] = [[], [], []] as [number[], number[], number[]];
  for (let round = 0; round < rounds; round += 1) {
    const [busy, resting] = [await spentOn(changeOne), await spentOn(() => undefined)];
    changes.push(Math.max(0.01, busy.whole - resting.whole) / count);
    layouts.push(Math.max(0.01, busy.untilLayout - resting.untilLayout) / count);
    rests.push((100 * resting.whole) / (count * apartMs));
  }
  const isLive = await tab.evaluate(`document.querySelector(".link.live")?.checkVisibility()`);
  if (!isLive) throw new Error("The dashboard is not live.");
  log(`a change at ${address}: ${changes.map((ms) => ms.toFixed(1)).join(", ")} ms`);
  return { changes, layouts, rests };
}

async function change(testbed: Testbed, options: BenchOptions) {
  const cases: Case[] = [];
  for (const [name, address] of Object.entries({ tasks: "#/tasks", overview: "#/" })) {
    const pace = { address, apartMs: 1_000 / 3 };
    const { changes, rests } = await measureChanges(testbed, options, pace);
    cases.push(
      compareWithLimit(`a change, seen in the view ${name}`, "ms", changes, 5),
      compareWithLimit("that view while nothing changes", "% of a core", rests),
    );
  }
  return cases;
}

/** Spaces the changes so that no two share a frame. */
async function measureSpacedChanges(
  testbed: Testbed,
  options: BenchOptions,
  pace: Pick<Pace, "order">,
) {
  await sleep(Math.max(0, testbed.agedAtMs - performance.now()), 0, { signal: options.signal });
  return await measureChanges(testbed, options, { ...pace, address: "#/", apartMs: 1_200 });
}

async function measureSingleChange(testbed: Testbed, options: BenchOptions) {
  const { changes, layouts } = await measureSpacedChanges(testbed, options, {
    order: "restartOne",
  });
  return [
    compareWithLimit("a change that has a frame of the overview to itself", "ms", changes, 5),
    compareWithLimit("of that, script, style and layout", "ms", layouts),
  ];
}

/** A replacement is several changes: one task stops, and another is placed and starts. */
async function replaced(testbed: Testbed, options: BenchOptions) {
  const { changes, layouts } = await measureSpacedChanges(testbed, options, {
    order: "replaceOne",
  });
  return [
    compareWithLimit("all steps of replacing a task, in the overview", "ms", changes),
    compareWithLimit("of that, script, style and layout", "ms", layouts),
  ];
}

/** Replays an hour's changes at full speed, switching views every five simulated minutes. */
async function hour({ cluster }: Testbed, { log, signal }: BenchOptions) {
  const simulated = await SimulatedWatch.open(cluster.client, signal);
  const address = Promise.withResolvers<string>();
  const options = { transport: simulated, port: 0, isReadOnly: true, onAddress: address.resolve };
  await using _ = await startDashboardRelay(options);
  await using browser = await launchBrowser();
  const page = await browser.newPage({ viewport });
  await page.goto(await address.promise);
  const devtools = await page.context().newCDPSession(page);
  const heldMb: number[] = [];
  for (let minute = 1; minute <= 60; minute += 1) {
    if (minute % 5 === 1) await navigateTo(page, minute % 10 === 1 ? "#/tasks" : "#/");
    for (let second = 0; second < 60; second += 1) await simulated.simulateSecond(signal);
    await page.getByText(`live from ${simulated.sendMarker(`minute-${minute}`)}`).waitFor();
    if (minute % 10 !== 0) continue;
    await devtools.send("HeapProfiler.collectGarbage");
    heldMb.push((await devtools.send("Runtime.getHeapUsage")).usedSize / 1e6);
  }
  log(`hour: ${heldMb.map((mb) => mb.toFixed(1)).join(", ")} MB after each ten minutes`);
  const [, early = Number.NaN] = heldMb;
  const percent = (100 * Math.max(...heldMb.slice(2))) / early;
  return [compareWithLimit("peak heap in an hour, relative to minute 20", "%", [percent], 110)];
}
