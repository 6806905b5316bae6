import { isDeepStrictEqual } from "node:util";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { NodeView, StatusView } from "../../../src/api/contract/index.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** Three voters and many log followers, each a real daemon on its own address. */

const followerCount = Number(process.env["SKEIN_E2E_FOLLOWERS"] ?? 6);
/** Concurrent daemon starts. Each has two processes, and cores are few. */
const startedAtOnce = 2;

const statusOf = (node: DemoNode) => node.get<StatusView>("/v1/status");
const nodesOf = async (node: DemoNode) => (await node.get<NodeView[]>("/v1/nodes")) ?? [];

t.test(`three voters and ${followerCount} followers`, { timeout: 400_000 }, async (t) => {
  const directory = shortDirectory(t);
  const nodes = Array.from(
    { length: 3 + followerCount },
    (_, number) =>
      new DemoNode({
        name: `n${number + 1}`,
        address: `127.0.90.${number + 1}`,
        directory,
        runtime: "process",
        // With "local" timing, this many processes on two cores would exceed the timeouts.
        flags: ["--voters=3", "--timing=lan"],
      }),
  );
  const [first, ...others] = nodes;
  if (first === undefined) throw new Error("no nodes");
  t.teardown(async () => {
    await Promise.all(nodes.map((node) => node.remove()));
  });

  const createToken = async (node: DemoNode) => {
    const { status, stderr } = await node.skein("token", "create");
    if (status !== 0) throw new Error(`token create on ${node.name}: ${stderr}`);
  };
  /** Returns a check that these nodes have applied everything that `written` has committed. */
  const allApplied = async (on: readonly DemoNode[], written: DemoNode) => {
    const index = (await statusOf(written))?.commitIndex ?? Number.POSITIVE_INFINITY;
    return async () => {
      const statuses = await Promise.all(on.map(statusOf));
      return statuses.every((status) => (status?.appliedIndex ?? 0) >= index);
    };
  };

  await t.test("three nodes become voters, and the others followers", async (t) => {
    await startCluster([first]);
    const token = (await first.skein("token", "create")).stdout.trim();
    const seed = `${first.address}:7946`;
    const waiting = [...others];
    const startNext = async () => {
      for (let node = waiting.shift(); node !== undefined; node = waiting.shift()) {
        await node.start({ seed, token });
      }
    };
    await Promise.all(Array.from({ length: startedAtOnce }, startNext));
    await until(
      "all nodes see three voters, and every follower has a replication source",
      async () => {
        const list = await nodesOf(first);
        const statuses = await Promise.all(nodes.map(statusOf));
        const voters = list.filter(({ role }) => role === "leader" || role === "voter");
        const withSource = statuses.filter((status) => status?.feeder != null);
        // Check everything in one poll, since a busy host may briefly delay a heartbeat.
        const withQuorum = statuses.filter(
          (status) => status?.quorum.hasQuorum && status.quorum.voters === 3,
        );
        const counts = [list, voters, withSource, withQuorum].map(({ length }) => length);
        return isDeepStrictEqual(counts, [nodes.length, 3, followerCount, nodes.length]);
      },
    );
    const list = await nodesOf(first);
    t.equal(list.filter(({ role }) => role === "follower").length, followerCount);
    t.match((await first.skein("node", "ls")).stdout, /follower/);
  });

  await t.test("a write on a follower reaches all nodes", async () => {
    const writer = nodes.at(-1) ?? first;
    await createToken(writer);
    await until("applied by all", await allApplied(nodes, writer), { timeoutMs: 10_000 });
  });

  await t.test("killing the busiest replication source loses no write", async (t) => {
    // Followers move to the two non-leading voters, so the busier one serves at least half.
    const listSources = async () => {
      const statuses = await Promise.all(nodes.map(statusOf));
      return statuses.map((status) => status?.feeder ?? undefined);
    };
    const voters = async () => {
      const list = await nodesOf(first);
      return list.filter(({ role }) => role === "voter").map(({ name }) => name);
    };
    const names = await voters();
    await until("all followers replicate from the non-leading voters", async () => {
      const sources = (await listSources()).filter((name) => name !== undefined);
      return sources.length === followerCount && sources.every((name) => names.includes(name));
    });
    const counts = Map.groupBy(await listSources(), (name) => name);
    const busiest = names.sort(
      (a, b) => (counts.get(b)?.length ?? 0) - (counts.get(a)?.length ?? 0),
    )[0];
    const victim = nodes.find(({ name }) => name === busiest);
    if (victim === undefined) throw new Error("no voter is a replication source");
    const rest = nodes.filter((node) => node !== victim);
    const writer = rest.at(-1) ?? first;
    await createToken(writer);
    const killed = victim.stop("SIGKILL");
    const writes = [createToken(writer), createToken(rest[0] ?? first)];
    await killed;
    t.comment(`${victim.name} served ${counts.get(victim.name)?.length ?? 0} followers`);
    t.ok((counts.get(victim.name)?.length ?? 0) >= followerCount / 2);
    await Promise.all(writes);
    await createToken(writer);
    await until("all surviving nodes have every write", await allApplied(rest, writer), {
      timeoutMs: 20_000,
    });
    await until(
      "all followers have a live replication source",
      async () => {
        const statuses = await Promise.all(rest.map(statusOf));
        const withSource = statuses
          .map((status) => status?.feeder)
          .filter((source) => source != null);
        return (
          withSource.length >= followerCount && withSource.every((source) => source !== victim.name)
        );
      },
      { timeoutMs: 20_000 },
    );
  });
});
