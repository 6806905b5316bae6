// The `dashboard` benchmark: the dashboard's load time, CPU and memory in a browser.

import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startDashboardRelay as startOwnRelay } from "../../src/ui/server/io/relay.ts";
import { BareTab } from "../page/bare-tab.ts";
import {
  launchBrowser,
  openInBrowser,
  type Relay,
  startRelay,
  visit,
  whyNoBrowser,
} from "../page/browser.ts";
import { UnableToRun } from "./errors.ts";
import { Crowd } from "./live/crowd.ts";
import { PlayedWatch } from "./page-watch.ts";
import { against, type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

type Watched = {
  readonly crowd: Crowd;
  readonly relay: Relay;
  /** Until then, service ages are shown in seconds, which renders a frame every second. */
  readonly agedAtMs: number;
};

const viewport = { width: 1_440, height: 900 };

const ofTheCrowd = { "first-large": firstOfCrowd, change, "single-change": alone, replaced, hour };

/** Runs the dashboard in Debian's chromium through `skein ui --web`. */
export const pageBench: Bench = {
  name: "dashboard",
  summary: "the dashboard in a browser: its first view, and its cost with 5,000 tasks",
  loads: ["first", ...Object.keys(ofTheCrowd)],
  // The metrics interval, so that every measurement includes one metrics refresh.
  defaults: { rounds: 5, seconds: 10 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  if (whyNoBrowser) throw new UnableToRun(`This benchmark ${whyNoBrowser}.`);
  options.say(describeLoad());
  const cases = options.loads.includes("first") ? [...(await first(options))] : [];
  const loads = Object.entries(ofTheCrowd).filter(([name]) => options.loads.includes(name));
  if (loads.length === 0) return cases;
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-dashboard-"));
  await using crowd = await Crowd.start({ directory: directory.path, address: "127.0.223.1" });
  await using relay = startRelay(crowd.socketPath);
  const watched = { crowd, relay, agedAtMs: performance.now() + 120_000 };
  for (const [, load] of loads) cases.push(...(await load(watched, options)));
  return cases;
}

/** Connecting earlier would compete with the browser for cores. */
const undisturbedMs = 4_000;

/** Measures from the launch of a browser with an empty profile to its largest contentful paint. */
async function coldView(address: string, within = "main:has(tr[data-row])") {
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

async function coldViews(relay: Relay, rounds: number, between?: () => Promise<unknown>) {
  const views: Awaited<ReturnType<typeof coldView>>[] = [];
  for (let round = 0; round < rounds; round += 1) {
    views.push(await coldView(await relay.address()));
    await between?.();
  }
  return (figure: keyof (typeof views)[number]) => views.map((view) => view[figure]);
}

async function first({ rounds }: BenchOptions): Promise<readonly Case[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-dashboard-"));
  const size = { machines: 5, tasks: 100, services: 20 };
  await using crowd = await Crowd.start({
    directory: directory.path,
    address: "127.0.223.2",
    size,
  });
  await using relay = startRelay(crowd.socketPath);
  // In a checkout, the first request bundles the dashboard.
  await coldView(await relay.address());
  await using oneWord = createServer((_, answer) => answer.end("<!doctype html><h1>Word</h1>"));
  await once(oneWord.listen(0, "127.0.0.1"), "listening");
  const { port } = oneWord.address() as AddressInfo;
  const least: number[] = [];
  const all = await coldViews(relay, rounds, async () => {
    least.push((await coldView(`http://127.0.0.1:${port}/`, "h1")).withLaunchMs);
  });
  return [
    against("first view of 100 tasks, from navigation", "ms", all("ms")),
    against("the same from the start of the browser's process", "ms", all("withLaunchMs"), 1_000),
    against("a page of one word, from the same start", "ms", least),
    against("its files, compressed", "kB", all("kB"), 60),
  ];
}

async function firstOfCrowd({ relay }: Watched, { rounds }: BenchOptions) {
  // The first request bundles the dashboard.
  await coldView(await relay.address());
  return [against("first view of 5,000 tasks", "ms", (await coldViews(relay, rounds))("ms"))];
}

/** Chromium's metrics. The total includes reading, painting and committing frames. */
const work = {
  whole: ["TaskDuration"],
  untilLayout: ["ScriptDuration", "RecalcStyleDuration", "LayoutDuration"],
};

/** Returns the CPU time of the tab's main thread. */
async function busyMs(tab: BareTab): Promise<Record<keyof typeof work, number>> {
  type Metrics = { readonly metrics: readonly { readonly name: string; readonly value: number }[] };
  const { metrics } = await tab.send<Metrics>("Performance.getMetrics");
  const msOf = (wanted: string) =>
    1_000 * (metrics.find(({ name }) => name === wanted)?.value ?? Number.NaN);
  const sumOf = (names: readonly string[]) => names.reduce((sum, name) => sum + msOf(name), 0);
  return { whole: sumOf(work.whole), untilLayout: sumOf(work.untilLayout) };
}

type Pace = {
  readonly address: string;
  readonly apartMs: number;
  readonly order?: "restartOne" | "replaceOne";
};

/** Measures a change with its events, minus the idle cost of ages and metrics for the same time. */
async function costOfChanges(
  { crowd, relay }: Watched,
  { rounds, seconds, signal, say }: BenchOptions,
  { address, apartMs, order = "restartOne" }: Pace,
) {
  await using tab = await BareTab.open(await relay.address(), viewport);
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
  const changeOne = () => crowd.ask(order);
  await tab.visit(address);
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
  say(`a change at ${address}: ${changes.map((ms) => ms.toFixed(1)).join(", ")} ms`);
  return { changes, layouts, rests };
}

async function change(watched: Watched, options: BenchOptions) {
  const cases: Case[] = [];
  for (const [name, address] of Object.entries({ tasks: "#/tasks", overview: "#/" })) {
    const pace = { address, apartMs: 1_000 / 3 };
    const { changes, rests } = await costOfChanges(watched, options, pace);
    cases.push(
      against(`a change, seen in the view ${name}`, "ms", changes, 5),
      against("that view while nothing changes", "% of a core", rests),
    );
  }
  return cases;
}

/** Spaces the changes so that no two share a frame. */
async function costApart(watched: Watched, options: BenchOptions, pace: Pick<Pace, "order">) {
  await sleep(Math.max(0, watched.agedAtMs - performance.now()), 0, { signal: options.signal });
  return await costOfChanges(watched, options, { ...pace, address: "#/", apartMs: 1_200 });
}

async function alone(watched: Watched, options: BenchOptions) {
  const { changes, layouts } = await costApart(watched, options, { order: "restartOne" });
  return [
    against("a change that has a frame of the overview to itself", "ms", changes, 5),
    against("of that, script, style and layout", "ms", layouts),
  ];
}

/** A replacement is several changes: one task stops, and another is placed and starts. */
async function replaced(watched: Watched, options: BenchOptions) {
  const { changes, layouts } = await costApart(watched, options, { order: "replaceOne" });
  return [
    against("all steps of replacing a task, in the overview", "ms", changes),
    against("of that, script, style and layout", "ms", layouts),
  ];
}

/** Replays an hour's changes at full speed, switching views every five simulated minutes. */
async function hour({ crowd }: Watched, { say, signal }: BenchOptions) {
  const played = await PlayedWatch.of(crowd.client, signal);
  const address = Promise.withResolvers<string>();
  const wanted = { transport: played, port: 0, isReadOnly: true, onAddress: address.resolve };
  await using _ = await startOwnRelay(wanted);
  await using browser = await launchBrowser();
  const page = await browser.newPage({ viewport });
  await page.goto(await address.promise);
  const inside = await page.context().newCDPSession(page);
  const heldMb: number[] = [];
  for (let minute = 1; minute <= 60; minute += 1) {
    if (minute % 5 === 1) await visit(page, minute % 10 === 1 ? "#/tasks" : "#/");
    for (let second = 0; second < 60; second += 1) await played.playSecond(signal);
    await page.getByText(`live from ${played.answerAs(`minute-${minute}`)}`).waitFor();
    if (minute % 10 !== 0) continue;
    await inside.send("HeapProfiler.collectGarbage");
    heldMb.push((await inside.send("Runtime.getHeapUsage")).usedSize / 1e6);
  }
  say(`hour: ${heldMb.map((mb) => mb.toFixed(1)).join(", ")} MB after each ten minutes`);
  const [, early = Number.NaN] = heldMb;
  const percent = (100 * Math.max(...heldMb.slice(2))) / early;
  return [against("peak heap in an hour, relative to minute 20", "%", [percent], 110)];
}
