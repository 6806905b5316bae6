import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { DoctorView, TaskView } from "../../../src/api/contract/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { isLong } from "../../tier.ts";
import { allowedMs } from "../../until.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { denyAllBut, firewallUnavailable } from "../firewall.ts";
import { type Sample, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/**
 * Nodes join and are drained, partitioned and firewalled while a service is under load. With
 * `--long`, the partition lasts minutes.
 */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];
const cutSeconds = isLong ? 180 : 25;
const port = 8080;
/** The port of a service that runs on only one node. */
const pinnedPort = 8081;
const socketPath = "/var/lib/skein/data/skein.sock";

function summarize(samples: readonly Sample[]): string {
  const kinds = Map.groupBy(
    samples,
    ({ target, status, error }) => `${error ?? status} at ${target}`,
  );
  const lines = [...kinds].map(
    ([kind, some]) => `${some.length} ${kind} from ${some[0]?.atMs} to ${some.at(-1)?.atMs} ms`,
  );
  return lines.join(", ") || "none";
}

t.test("node lifecycle and maintenance", { skip, timeout: 900_000 }, async (t) => {
  await using hosts = await TestHosts.start(4);
  const watch = new ClusterObserver(t, hosts, numbers, { socketPath });
  const all = new ClusterObserver(t, hosts, [...numbers, 4], { socketPath });
  const skein = (from: number, ...args: readonly string[]) => watch.skein(from, ...args);
  const flags = ["--data-dir=/var/lib/skein/data", "--runtime=docker"];
  const start = (number: number, ...args: readonly string[]) =>
    hosts.startDaemon(number, ...flags, ...args);
  /** For polling, API clients are cheaper than CLI processes. */
  const apis = [...numbers, 4].map((number) =>
    createApiClient(socketTransport(join(hosts.dataPath(number), "data/skein.sock"))),
  );
  const api = (number: number) => {
    const client = apis[number - 1];
    if (client === undefined) throw new Error(`no host ${number}`);
    return client;
  };
  const signal = AbortSignal.timeout(850_000);
  const file = join(shortDirectory(t), "compose.yaml");
  writeFileSync(
    file,
    `name: shop
services:
  web:
    image: skein-test/web:1
    ports: ["${port}:80"]
    deploy: { replicas: 4 }
  agent:
    image: skein-test/web:1
    deploy: { mode: global }
`,
  );
  const token = async () => (await skein(1, "token", "create")).stdout.trim();
  const inspect = (from: number, node: string) =>
    api(from).call("getNode", { params: { node }, signal });
  const nodesOf = (from: number) => api(from).call("listNodes", { signal });
  const tasksOf = async (from: number) =>
    (await api(from).call("listTasks", { signal })).filter(({ desired }) => desired === "running");
  const webs = (tasks: readonly TaskView[]) => tasks.filter(({ service }) => service === "web");
  const running = async (from: number) =>
    (await tasksOf(from)).filter(({ status }) => status === "running");
  const runDoctor = async (from: number) => {
    const { status, stdout, stderr } = await skein(from, "doctor", "--json");
    if (stdout === "") throw new Error(`skein doctor on m${from}: ${stderr}`);
    return { status, view: JSON.parse(stdout) as DoctorView };
  };
  const problemsOf = ({ findings }: DoctorView) =>
    findings.filter(({ severity }) => severity === "problem").map(({ message }) => message);

  const startLoad = () =>
    hosts.startLoad({
      targets: numbers.map((number) => ({ host: hosts.address(number), port })),
      intervalMs: 20,
      timeoutMs: Math.ceil(allowedMs(5_000)),
    });

  let limitMs = 10_000;

  await t.test("three nodes run two services", async (t) => {
    const from = performance.now();
    await watch.startCluster({ flags, members: [1] });
    const bootMs = performance.now() - from;
    // Scale the limit with the host's load.
    limitMs = Math.max(limitMs, 3 * bootMs);
    await watch.joinCluster([1], [2, 3], { flags });
    const up = await skein(3, "up", "-f", file);
    t.equal(up.status, 0, up.stderr);
  });

  await t.test("doctor tests every link, from any node", async (t) => {
    const { status, view } = await runDoctor(2);
    t.strictSame(problemsOf(view), []);
    t.equal(status, 0);
    t.equal(view.links.length, 6);
    for (const { from, to, isUp, port: state } of view.links) {
      t.ok(isUp && state === "open", `${from} to ${to}`);
    }
    const table = await skein(3, "doctor");
    t.match(table.stdout, /FROM \\ TO +m1 +m2 +m3/);
  });

  await t.test("a node's capacity, usage and tasks are visible from other nodes", async (t) => {
    await watch.until("m2's metrics have arrived", 15_000, async () => {
      return (await inspect(3, "m2")).cpu.usedMillis !== null;
    });
    const node = await inspect(1, "m2");
    t.match(node, { status: "ready", eligibility: "active", address: "10.98.0.2:7946" });
    t.match(node.runtime, /^docker \d/);
    t.ok((node.memory.usedBytes ?? 0) > 0);
    t.ok((node.disk?.usedBytes ?? 0) > 0);
    t.ok(node.taskList.some(({ name, status }) => name === "agent.m2" && status === "running"));
  });

  await t.test("a label set by command affects placement and survives a restart", async (t) => {
    t.equal((await skein(1, "node", "label", "m3", "disk=ssd")).status, 0);
    await hosts.signalDaemon(3, "SIGTERM");
    start(3);
    await watch.untilReady();
    t.strictSame((await inspect(2, "m3")).labels, { disk: "ssd" });
    const steered = join(shortDirectory(t), "steered.yaml");
    writeFileSync(
      steered,
      `name: steered
services:
  db:
    image: skein-test/web:1
    ports: ["${pinnedPort}:80"]
    deploy: { replicas: 2, placement: { constraints: ["node.labels.disk == ssd"] } }
`,
    );
    const up = await skein(2, "up", "-f", steered);
    t.equal(up.status, 0, up.stderr);
    const tasks = (await tasksOf(1)).filter(({ service }) => service === "db");
    t.strictSame([...new Set(tasks.map(({ node }) => node))], ["m3"]);

    await hosts.signalDaemon(3, "SIGTERM");
    await watch.until("m3 is marked failed", 15_000, async () =>
      (await nodesOf(1)).some(({ name, status }) => name === "m3" && status === "failed"),
    );
    const samples = await hosts.request([{ host: "10.98.0.1", port: pinnedPort }], 5);
    const failed = samples.filter(({ status }) => status !== 200);
    t.strictSame(failed, [], "its containers keep serving requests from other nodes");
    start(3);
    await watch.untilReady();

    const stuck = await skein(1, "node", "drain", "m3");
    t.equal(stuck.status, 3, "no other node is eligible");
    t.match(stuck.stderr, /keep running\. It moves.*constraint node\.labels\.disk == ssd/s);
    t.equal((await skein(1, "node", "resume", "m3")).status, 0);
    t.equal((await skein(2, "down", "-f", steered)).status, 0);
  });

  await t.test("a drain moves everything, start-first, without a failed request", async (t) => {
    const load = startLoad();
    await load.started;
    const counts: number[] = [];
    const polling = new AbortController();
    const counting = (async () => {
      while (!polling.signal.aborted) {
        counts.push(webs(await running(3)).length);
        await sleep(50);
      }
    })();
    const { status, stdout, stderr } = await skein(1, "node", "drain", "m2");
    polling.abort();
    await counting;
    t.equal(status, 0, stderr);
    t.match(stdout, /m2 is drained/);
    t.match(stderr, /m2: \d tasks? left/, "it shows the progress");
    await sleep(500);
    const samples = await load.stop();
    const failed = samples.filter((sample) => sample.status !== 200);
    t.equal(failed.length, 0, `of ${samples.length} requests: ${summarize(failed)}`, {
      proxies: numbers.map((number) =>
        readFileSync(join(hosts.dataPath(number), "data/proxy.log"), "utf8").slice(-500),
      ),
      slow: summarize(samples.filter(({ tookMs }) => tookMs > 1_000)),
      all: summarize(samples),
    });
    t.ok(samples.length > 50);
    t.ok(Math.min(...counts) >= 4, `${counts}: never fewer than desired`);
    t.strictSame(watch.containers([2]).get(2), [], "the global task is stopped too");
    t.equal(webs(await running(1)).length, 4);
    matchWhole(t, await inspect(3, "m2"), { eligibility: "drain", tasks: 0, taskList: [] });
    t.match((await skein(2, "status")).stdout, /drained: m2/);
  });

  await t.test("a resumed node gets tasks again", async (t) => {
    t.equal((await skein(3, "node", "resume", "m2")).status, 0);
    await watch.until("the global task runs there again", 20_000, async () => {
      return (await running(1)).some(({ name }) => name === "agent.m2");
    });
    const scaled = await skein(1, "scale", "web=6");
    t.equal(scaled.status, 0, scaled.stderr);
    t.ok(webs(await running(2)).some(({ node }) => node === "m2"));
  });

  const unavailable = firewallUnavailable(hosts, 1) ?? false;
  await t.test("firewalls leave only the cluster port open", { skip: unavailable }, async (t) => {
    const connects = (target: number) =>
      hosts.exec(2, ["busybox", "nc", "-w", "2", "10.98.0.1", String(target), "-e", "true"])
        .status === 0;
    t.ok(connects(port), "the published port is open before");
    for (const number of [1, 2, 3, 4]) denyAllBut(hosts, number, [7946]);
    t.notOk(connects(port), "the published port is closed");
    t.ok(connects(7946), "the cluster port is open");
  });

  await t.test("a fourth node joins and gets tasks within 10 s", async (t) => {
    const text = await token();
    const from = performance.now();
    start(4, "--join", "10.98.0.3:7946", "--token", text);
    await all.until("the global task runs there", 120_000, async () => {
      return (await running(1)).some(({ name }) => name === "agent.m4");
    });
    const tookMs = Math.round(performance.now() - from);
    t.ok(tookMs < allowedMs(limitMs), `after ${tookMs} ms`);
    const agents = (await running(1)).filter(({ service }) => service === "agent");
    t.strictSame(agents.map(({ node }) => node).toSorted(), ["m1", "m2", "m3", "m4"]);
    const onFourth = agents.find(({ node }) => node === "m4")?.containerId;
    t.ok(watch.allContainers([4]).includes(onFourth ?? ""), "its engine lists the container");
    const scaled = await skein(4, "scale", "shop/web=8");
    t.equal(scaled.status, 0, scaled.stderr);
    t.ok(webs(await running(4)).some(({ node }) => node === "m4"));
    const { status, view } = await runDoctor(4);
    t.strictSame(problemsOf(view), [], "all links work through the firewalls");
    t.equal(status, 0);
    const seen = new Set<string>();
    for (let i = 0; i < 24; i += 1) {
      const response = hosts.exec(1, ["busybox", "wget", "-qO-", `http://127.0.0.1:${port}/`]);
      t.equal(response.status, 0, response.stderr);
      seen.add(response.stdout);
    }
    t.equal(seen.size, 8, "every replica responds, whatever its node");
  });

  await t.test(`a node recovers from a partition of ${cutSeconds} s`, async (t) => {
    const four = [1, 2, 3, 4];
    const desired = (await tasksOf(1)).length;
    hosts.cut(3);
    const cutAt = performance.now();
    await all.until("m3 is marked failed", 60_000, async () => {
      return (await inspect(1, "m3")).status === "failed";
    });
    const { status, view } = await runDoctor(1);
    t.equal(status, 1);
    const problems = problemsOf(view);
    t.equal(problems.length, 1, problems.join("; "));
    t.match(problems[0], /No node can reach m3/);
    t.ok(view.links.some(({ from, to, isUp }) => from === "m2" && to === "m3" && !isUp));
    t.equal((await runDoctor(3)).status, 1);
    t.match(
      (await skein(3, "status")).stdout,
      /degraded: \d of 3 voters, (no quorum|but no leader)/,
    );
    await sleep(Math.max(0, cutSeconds * 1_000 - (performance.now() - cutAt)));

    hosts.heal(3);
    const viewOf = async (from: number) => {
      const nodes = await nodesOf(from);
      const tasks = await tasksOf(from);
      return JSON.stringify({
        nodes: nodes.map(({ name, status: state, tasks: count }) => [name, state, count]),
        tasks: tasks.map(({ id, node, status: state }) => [id, node, state]),
      });
    };
    const took = await all.until("all nodes have the same view again", 60_000, async () => {
      const views = await Promise.all(four.map(viewOf));
      const [first = ""] = views;
      return new Set(views).size === 1 && !/failed|suspect|unknown/.test(first);
    });
    t.ok(took < allowedMs(limitMs));
    await all.until("no task is duplicated or lost", 30_000, () => {
      return all.allContainers().length === desired;
    });
    const ids = all.allContainers();
    await sleep(3_000);
    t.strictSame([...all.allContainers()].sort(), [...ids].sort(), "the containers are stable");
    t.strictSame(problemsOf((await runDoctor(3)).view), []);
  });

  await t.test("the tasks of a hung container engine are rescheduled", async (t) => {
    const replicas = webs(await tasksOf(1)).length;
    const signalEngine = (name: "STOP" | "CONT") => {
      const { status, stderr } = hosts.exec(2, ["pkill", `-${name}`, "-x", "dockerd"]);
      t.equal(status, 0, stderr);
    };
    signalEngine("STOP");
    await all.until("its replicas run on the other nodes", 90_000, async () => {
      const others = webs(await running(1)).filter(({ node }) => node !== "m2");
      return others.length === replicas;
    });
    t.match((await skein(1, "status")).stdout, /container engine of m2 is not responding/);
    signalEngine("CONT");
    await all.until("its old containers are removed", 60_000, async () => {
      return all.allContainers().length === (await tasksOf(1)).length;
    });
  });

  await t.test("a node is drained and removed without a failed request", async (t) => {
    // Clients connect from outside the firewalls.
    if (unavailable === false) for (const number of numbers) denyAllBut(hosts, number, [port]);
    const load = startLoad();
    await load.started;
    const drained = await skein(1, "node", "drain", "m4");
    t.equal(drained.status, 0, drained.stderr);
    t.strictSame(all.allContainers([4]), []);
    const removed = await skein(1, "node", "rm", "m4");
    t.equal(removed.status, 0, removed.stderr);
    const samples = await load.stop();
    const failed = samples.filter((sample) => sample.status !== 200);
    t.strictSame(failed, [], `of ${samples.length} requests`);
    t.strictSame((await nodesOf(2)).map(({ name }) => name).toSorted(), ["m1", "m2", "m3"]);
  });
});
