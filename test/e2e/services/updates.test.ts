import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import type { ServiceView, TaskView } from "../../../src/api/contract/index.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { type Sample, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Update strategies and rollbacks on three nodes under load. */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];
const publishedPort = 8080;
const check = { "x-healthcheck": { http: ":80/", interval: "1s", retries: 1 } };

t.test("updates on three nodes", { skip, timeout: 600_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const directory = shortDirectory(t);
  const watch = new ClusterObserver(t, hosts, numbers);
  await watch.startCluster();

  /** Writes a Compose file for this version of `web`, with overrides. */
  function file(version: string, more: Record<string, unknown> = {}, deploy: object = {}): string {
    const path = join(directory, "compose.yaml");
    const web = {
      image: `skein-test/web:${version}`,
      stop_grace_period: "2s",
      ports: [`${publishedPort}:80`],
      ...check,
      deploy: { replicas: 3, update_config: { monitor: "1s" }, ...deploy },
      ...more,
    };
    writeFileSync(path, JSON.stringify({ name: "shop", services: { web } }));
    return path;
  }

  const targets = numbers.map((number) => ({
    host: hosts.address(number),
    port: publishedPort,
  }));
  const failures = (samples: readonly Sample[]) =>
    samples.filter(({ status }) => status !== 200).slice(0, 5);
  const versionOf = ({ body = "" }: Sample) => body.split(" ")[1];

  /** Sends a request every 10 ms while `action` runs. */
  async function underLoad(action: () => Promise<unknown>): Promise<readonly Sample[]> {
    // Each request forks a process in a container, so a higher rate would starve the engines.
    const load = hosts.startLoad({ targets, intervalMs: 10 });
    await load.started;
    await sleep(300);
    await action();
    await sleep(500);
    const samples = await load.stop();
    t.comment(`${samples.length} requests`);
    return samples;
  }

  /** Samples the number of running containers while `action` runs. */
  async function sampleContainerCounts<T>(action: () => Promise<T>) {
    const counts = new Set<number>();
    let isOver = false;
    const running = action().finally(() => {
      isOver = true;
    });
    while (!isOver) {
      counts.add(watch.allContainers().length);
      await sleep(50);
    }
    return { result: await running, counts };
  }

  /** The times of the first request served by the new version, and the last served by the old. */
  function findCutover(samples: readonly Sample[], to: string) {
    const firstNew = samples.find((sample) => versionOf(sample) === to)?.atMs ?? Infinity;
    const lastOld = samples.findLast((sample) => versionOf(sample) !== to)?.atMs ?? 0;
    return { firstNew, lastOld };
  }

  t.match(await hosts.skein(1, "up", "-f", file("1")), { status: 0 });

  await t.test("replicas are replaced one at a time, without a failed request", async (t) => {
    const before = watch.allContainers();
    let seen: ReadonlySet<number> = new Set();
    const samples = await underLoad(async () => {
      const { result, counts } = await sampleContainerCounts(() =>
        hosts.skein(1, "up", "-f", file("2")),
      );
      t.equal(result.status, 0, result.stderr);
      seen = counts;
    });
    t.strictSame(failures(samples), []);
    t.strictSame(
      [...new Set(samples.map(versionOf))].sort(),
      ["1", "2"],
      "both versions served requests",
    );
    t.ok(Math.min(...seen) >= 3, `never fewer than three: ${[...seen].join(" ")}`);
    const after = watch.allContainers();
    t.equal(after.length, 3);
    t.strictSame(
      after.filter((id) => before.includes(id)),
      [],
      "none was changed in place",
    );
    t.strictSame([...new Set((await hosts.request(targets, 30)).map(versionOf))], ["2"]);
    t.match(hosts.docker(1, "image", "inspect", "skein-test/web:1"), { status: 0 });
  });

  await t.test(
    "a changed variable causes a rollout, stop-first if configured; replicas and labels do not",
    async (t) => {
      const before = watch.allContainers();
      const same = await hosts.skein(1, "up", "-f", file("2", {}, { labels: { tier: "front" } }));
      t.match(same, { status: 0, stdout: /service label tier/ });
      t.strictSame(watch.allContainers().toSorted(), before.toSorted());
      const four = file("2", {}, { labels: { tier: "front" }, replicas: 4 });
      t.match(await hosts.skein(1, "up", "-f", four), { status: 0 });
      const grown = watch.allContainers();
      t.equal(grown.length, 4);
      t.strictSame(
        before.filter((id) => !grown.includes(id)),
        [],
      );
      t.match(await hosts.skein(1, "up", "-f", file("2")), { status: 0 });
      const stopFirst = { update_config: { monitor: "1s", order: "stop-first" } };
      const changed = file("2", { environment: { COLOUR: "red" } }, stopFirst);
      const three = watch.allContainers();
      const { result, counts } = await sampleContainerCounts(() =>
        hosts.skein(1, "up", "-f", changed),
      );
      t.match(result, { status: 0 });
      t.ok(Math.min(...counts) >= 2, `one fewer at the most: ${[...counts].join(" ")}`);
      const rolled = watch.allContainers();
      t.equal(rolled.length, 3);
      t.strictSame(
        rolled.filter((id) => three.includes(id)),
        [],
      );
    },
  );

  await t.test(
    "a revision that never becomes healthy is rolled back after its first batch",
    async (t) => {
      const before = watch.allContainers();
      // The short timeout keeps the start deadline near its minimum of one minute.
      const bad = {
        "x-healthcheck": { http: ":80/missing", interval: "1s", timeout: "1s", retries: 2 },
      };
      const seen = new Set<string>();
      const samples = await underLoad(async () => {
        let isOver = false;
        const up = hosts.skein(1, "up", "-f", file("1", bad)).finally(() => {
          isOver = true;
        });
        while (!isOver) {
          for (const id of watch.allContainers()) seen.add(id);
          await sleep(50);
        }
        const { status, stderr } = await up;
        t.equal(status, 1, "up fails");
        t.match(stderr, /was rolled back: new tasks failed/);
        t.match(stderr, /unhealthy|Health check failed.*status 404/, "up prints the cause");
      });
      t.strictSame(failures(samples), []);
      t.strictSame([...new Set(samples.map(versionOf))], ["2"], "the bad one got no request");
      await watch.until("only the old ones", 20_000, () => watch.allContainers().length === 3);
      t.strictSame(
        watch.allContainers().toSorted(),
        before.toSorted(),
        "the old containers are untouched",
      );
      t.ok(seen.size <= 3 + 2, `of the bad ones ${seen.size - 3} ran, the first batch only`);
    },
  );

  const blueGreen = { "x-update": { strategy: "blue-green", keep: "20s" } };

  await t.test("blue-green moves all traffic in one step, and back in one", async (t) => {
    const soon = { "x-update": { strategy: "blue-green", keep: "1s" } };
    t.match(await hosts.skein(1, "up", "-f", file("2", soon)), { status: 0 });
    await watch.until("three again", 20_000, () => watch.allContainers().length === 3);
    const blue = watch.allContainers();
    const forth = await underLoad(async () => {
      const up = await hosts.skein(2, "up", "-f", file("1", blueGreen));
      t.equal(up.status, 0, up.stderr);
    });
    t.strictSame(failures(forth), []);
    const there = findCutover(forth, "1");
    t.comment(`first new ${there.firstNew}, last old ${there.lastOld}`);
    t.ok(
      there.lastOld - there.firstNew < 1_000,
      "traffic switches at once, as fast as the Raft log replicates",
    );
    const both = watch.allContainers();
    t.equal(both.length, 6, "the old ones stand by");
    const [web] = await hosts.skeinJson<ServiceView[]>(3, "ls");
    t.match(web, { running: 3, updated: 3, standby: 3 });

    const from = performance.now();
    const back = await underLoad(async () => {
      const rollback = await hosts.skein(3, "rollback", "web");
      t.equal(rollback.status, 0, rollback.stderr);
    });
    t.comment(`rolled back and followed in ${Math.round(performance.now() - from)} ms`);
    t.strictSame(failures(back), []);
    const again = findCutover(back, "2");
    t.comment(`first old ${again.firstNew}, last new ${again.lastOld}`);
    t.ok(again.lastOld - again.firstNew < 1_000);
    t.strictSame(watch.allContainers().toSorted(), both.toSorted(), "nothing was started");
    await watch.until("the others are gone in time", 40_000, () => {
      return watch.allContainers().length === 3;
    });
    t.strictSame(watch.allContainers().toSorted(), blue.toSorted());
    t.strictSame([...new Set((await hosts.request(targets, 30)).map(versionOf))], ["2"]);
  });

  await t.test("a fenced task never runs twice when its node is partitioned", async (t) => {
    t.match(await hosts.skein(1, "down", "-f", file("1")), { status: 0 });
    const path = join(directory, "ledger.yaml");
    const ledger = {
      image: "skein-test/web:1",
      stop_grace_period: "1s",
      "x-failover": { after: "21s", fence: true },
    };
    writeFileSync(path, JSON.stringify({ name: "shop", services: { ledger } }));
    t.match(await hosts.skein(1, "up", "-f", path), { status: 0 });
    const owner = Number((await watch.tasks(1))[0]?.node.slice(1));
    const [other = 1] = numbers.filter((number) => number !== owner);
    const [first] = watch.allContainers();
    hosts.cut(owner);
    const from = performance.now();
    let stoppedMs = 0;
    let startedMs = 0;
    await watch.until("another one runs", 90_000, () => {
      const now = watch.allContainers();
      const ms = Math.round(performance.now() - from);
      t.ok(now.length <= 1, "one at the most");
      if (now.length === 0 && stoppedMs === 0) stoppedMs = ms;
      if (now.length === 1 && now[0] !== first) startedMs = ms;
      return startedMs > 0;
    });
    t.comment(`stopped ${stoppedMs} ms after the cut, the next ran after ${startedMs} ms`);
    t.ok(stoppedMs > 0 && stoppedMs < startedMs);
    hosts.heal(owner);
    await watch.untilReady();
    await watch.until("one task", 20_000, async () => {
      const list = await hosts.skeinJson<TaskView[]>(other, "ps");
      return list.length === 1 && watch.allContainers().length === 1;
    });
  });
});
