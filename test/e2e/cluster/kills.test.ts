import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { freshSeed, isLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { EngineWatch, type RunningContainer } from "../engine-watch.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/**
 * Kills random containers on three nodes, sometimes with their daemon. After each kill, the engines
 * must return to the desired counts. `--long` kills 200 in five minutes; `SIM_FROM` repeats
 * a run's choices.
 */

const skip = testHostsUnavailable() ?? false;
const kills = isLong ? 200 : 20;
const seed = freshSeed();
const numbers = [1, 2, 3];
const everyMs = 1_500;
/** Every nth kill also kills the daemon. */
const daemonEvery = 7;
const healLimitMs = 30_000;
/** Slower recoveries are printed with the daemon's log. */
const slowMs = 10_000;

/** The desired count and allowed surge of each service. */
const desired: ReadonlyMap<string, { readonly count: number; readonly surge: number }> = new Map([
  ["kills/web", { count: 5, surge: 0 }],
  ["kills/surging", { count: 4, surge: 1 }],
  ["kills/everywhere", { count: numbers.length, surge: 0 }],
]);

// The long failover delay keeps a slow daemon restart from moving tasks.
const manifest = `name: kills
services:
  web:
    image: skein-test/web:1
    x-failover: { after: 10m }
    deploy: { replicas: 5 }
  surging:
    image: skein-test/web:1
    x-failover: { after: 10m }
    healthcheck: { test: ["CMD", "cat", "/www/index.html"], interval: 1s, timeout: 2s }
    deploy:
      replicas: 4
      update_config: { parallelism: 1, order: start-first, monitor: 1s }
  everywhere:
    image: skein-test/web:1
    deploy: { mode: global }
`;

function hasDesiredCounts(running: readonly RunningContainer[]): boolean {
  const byService = Map.groupBy(running, ({ service }) => service);
  const everywhere = byService.get("kills/everywhere") ?? [];
  return (
    [...desired].every(([service, { count }]) => byService.get(service)?.length === count) &&
    new Set(everywhere.map(({ host }) => host)).size === numbers.length
  );
}

/** Kills a container, and optionally the daemon that would restart it. */
class Killer {
  readonly counts = new Map<string, number>();
  readonly #hosts: TestHosts;
  readonly #random: Random;

  constructor(hosts: TestHosts, random: Random) {
    this.#hosts = hosts;
    this.#random = random;
  }

  /** Returns a description of the kill. */
  async kill(
    { id, host, service }: RunningContainer,
    { takesDaemon }: { readonly takesDaemon: boolean },
  ): Promise<string> {
    const methods = ["docker kill", "docker rm -f", "kill -9 of the main process"] as const;
    const method = methods[randomBelow(this.#random, methods.length)] ?? "docker kill";
    const description = takesDaemon ? `kill -9 of the daemon, ${method}` : method;
    this.counts.set(description, (this.counts.get(description) ?? 0) + 1);
    if (takesDaemon) await this.#hosts.signalDaemon(host, "SIGKILL");
    const { status, stderr } = await this.#hosts.execAsync(host, this.#command(method, id));
    if (status !== 0) throw new Error(`${method} on host ${host}: ${stderr}`);
    if (takesDaemon) this.#hosts.startDaemon(host);
    return `${description} (${service} on m${host})`;
  }

  #command(method: string, id: string): readonly string[] {
    if (method === "docker kill") return ["docker", "kill", id];
    if (method === "docker rm -f") return ["docker", "rm", "-f", id];
    return ["sh", "-c", `kill -9 "$(docker inspect -f '{{.State.Pid}}' ${id})"`];
  }
}

async function deploy(t: Test, watch: ClusterObserver): Promise<void> {
  const file = join(shortDirectory(t), "compose.yaml");
  writeFileSync(file, manifest);
  const up = await watch.skein(2, "up", "-f", file);
  t.equal(up.status, 0, up.stderr);
}

t.test(
  `after each of ${kills} random kills, the replica counts recover and are never exceeded`,
  { skip, timeout: kills * 4_000 + 240_000 },
  async (t) => {
    t.comment(`seed ${seed} (repeats the choices, but not the host's timing)`);
    await using hosts = await TestHosts.start(numbers.length);
    const watch = new ClusterObserver(t, hosts, numbers);
    using engines = await EngineWatch.start(
      new Map(numbers.map((number) => [number, hosts.engineSocket(number)])),
    );
    await watch.startCluster();
    await deploy(t, watch);
    const untilRunning = (what: string, test: (running: readonly RunningContainer[]) => boolean) =>
      watch.until(what, healLimitMs, () => test(engines.running), {
        pollMs: 10,
        describe: () => engines.describe(),
      });
    await untilRunning("all desired replicas run", hasDesiredCounts);

    const random = seededRandom(seed);
    const killer = new Killer(hosts, random);
    const tookMs: number[] = [];
    const from = performance.now();
    for (let number = 0; number < kills; number += 1) {
      await sleep(Math.max(0, from + number * everyMs - performance.now()));
      const before = engines.running;
      const victim = before[randomBelow(random, before.length)];
      if (victim === undefined) throw new Error("no container is running");
      const killedAtMs = performance.now();
      const description = await killer.kill(victim, {
        takesDaemon: number % daemonEvery === daemonEvery - 1,
      });
      const label = `kill ${number + 1}: ${description}`;
      await untilRunning(`recovered after ${label}`, (running) => {
        // A restart of the same container is a new entry.
        return !running.includes(victim) && hasDesiredCounts(running);
      });
      const healedMs = performance.now() - killedAtMs;
      tookMs.push(healedMs);
      if (healedMs > slowMs) {
        t.comment(`${Math.round(healedMs)} ms to heal after ${label}`);
        t.comment(hosts.daemonLog(victim.host).slice(-2_000));
      }
      const now = engines.running.map(({ id }) => id);
      t.strictSame(new Set(now), await engines.listed(), "the engines' listings agree");
      t.strictSame(
        before.filter(({ id }) => id !== victim.id && !now.includes(id)),
        [],
        "all other containers keep running",
      );
    }
    const tookSeconds = (performance.now() - from) / 1_000;
    const sorted = tookMs.toSorted((a, b) => a - b).map(Math.round);
    t.comment(
      `${kills} kills in ${Math.round(tookSeconds)} s: ${JSON.stringify([...killer.counts])}`,
    );
    t.comment(`to heal: median ${sorted[sorted.length >> 1]} ms, at most ${sorted.at(-1)} ms`);

    for (const [service, { count, surge }] of desired) {
      t.equal(
        Math.max(engines.peakCount(service), count + surge),
        count + surge,
        `${service} never exceeded its count`,
      );
    }
    await watch.until("the API reports all tasks running", healLimitMs, async () => {
      const list = await watch.tasks(1);
      const total = [...desired.values()].reduce((sum, { count }) => sum + count, 0);
      return list.length === total && list.every(({ status }) => status === "running");
    });
  },
);
