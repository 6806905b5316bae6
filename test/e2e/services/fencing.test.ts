import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { until } from "../../until.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { clusterDirectory, startCluster, untilReady } from "../process-cluster.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const timeout = 330_000;

function writeManifest(directory: string, service: object): string {
  const path = join(directory, "compose.yaml");
  const ledger = {
    ...service,
    stop_grace_period: "1s",
    "x-failover": { after: "30s", fence: true },
  };
  writeFileSync(path, JSON.stringify({ name: "shop", services: { ledger } }));
  return path;
}

function findWatchdogs({ dataDirectory }: DemoNode): readonly number[] {
  const { stdout } = spawnSync("pgrep", ["-f", `fence-watchdog .*${dataDirectory}/`], {
    encoding: "utf8",
  });
  return stdout.split("\n").filter(Boolean).map(Number);
}

t.test("a fenced process never writes after its successor has", { timeout }, async (t) => {
  const directory = clusterDirectory(t);
  const createNode = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.214.${n}`, directory, runtime: "process" });
  const nodes = [createNode(1), createNode(2), createNode(3)] as const;
  await startCluster(nodes);
  const [script, commits] = [join(directory, "ledger.sh"), join(directory, "commits")];
  writeFileSync(script, `while :; do echo $$ >>${commits}; sleep 0.2; done`);
  const lines = () => (existsSync(commits) ? readFileSync(commits, "utf8").trim().split("\n") : []);
  /** One entry each time the writer changes. */
  const writers = () => lines().filter((pid, i, all) => pid !== all[i - 1]);
  const moreCommits = async (count: number) => {
    const total = lines().length + count;
    await until("more commits", async () => lines().length >= total);
  };
  const owner = async () => {
    const tasks = await nodes[0].json<TaskView[]>("ps");
    const name = tasks.find(({ desired }) => desired === "running")?.node;
    const node = nodes.find((each) => each.name === name);
    if (node?.pid === undefined) throw new Error(`no daemon runs on ${name}`);
    return { node, pid: node.pid };
  };
  const file = writeManifest(directory, { image: "/bin/sh", command: [script] });
  t.match(await nodes[0].skein("up", "-f", file), { status: 0 });
  t.equal(nodes.flatMap(findWatchdogs).length, 1, "only the task's node has a watchdog");

  await t.test("a restarted daemon and a replaced watchdog leave it running", async (t) => {
    const { node } = await owner();
    const before = findWatchdogs(node);
    await node.stop("SIGTERM");
    await node.start(undefined);
    await moreCommits(15);
    t.strictSame(findWatchdogs(node), before);
    for (const pid of before) process.kill(pid, "SIGSTOP");
    // More than one lease.
    await moreCommits(130);
    for (const pid of before) process.kill(pid, "SIGCONT");
    await until("the old watchdog exits", async () => findWatchdogs(node).length === 1);
    t.strictNotSame(findWatchdogs(node), before);
    await moreCommits(5);
    t.equal(writers().length, 1);
  });

  await t.test("while its daemon hangs, and when that resumes", async (t) => {
    const [{ pid }, before] = [await owner(), writers().length];
    process.kill(pid, "SIGSTOP");
    await until("a successor writes", async () => writers().length > before);
    await moreCommits(10);
    process.kill(pid, "SIGCONT");
    await untilReady(nodes);
    await moreCommits(10);
    t.equal(writers().length, before + 1);
  });

  await t.test("while its daemon and proxy are dead", async (t) => {
    const [{ node }, before] = [await owner(), writers().length];
    await node.stop("SIGKILL");
    await node.remove();
    await until("a successor writes", async () => writers().length > before);
    await moreCommits(10);
    t.equal(writers().length, before + 1);
  });
});

const skip = testHostsUnavailable() ?? false;

t.test(
  "a fenced container is killed while its daemon hangs, and no other",
  { skip, timeout },
  async (t) => {
    await using hosts = await TestHosts.start(1);
    const watch = new ClusterObserver(t, hosts, [1]);
    await watch.startCluster();
    const directory = shortDirectory(t);
    const web = { image: "skein-test/web:1" };
    const other = join(directory, "other.yaml");
    writeFileSync(other, JSON.stringify({ name: "other", services: { web } }));
    t.match(await hosts.skein(1, "up", "-f", other), { status: 0 });
    const bystanders = watch.allContainers();
    t.match(await hosts.skein(1, "up", "-f", writeManifest(directory, web)), { status: 0 });
    const all = watch.allContainers();
    hosts.freezeDaemon(1, "SIGSTOP");
    await watch.until("it is killed", 60_000, () => watch.allContainers().length < 2);
    t.strictSame(watch.allContainers(), bystanders);
    hosts.freezeDaemon(1, "SIGCONT");
    await watch.until(
      "it runs under a new lease",
      60_000,
      () => watch.allContainers().length === 2,
    );
    t.strictSame(watch.allContainers(), all);
  },
);
