import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { capture, DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import type { CreatedToken, NodeView, StatusView } from "../../../src/api/contract/index.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** Join tokens and node removal, with real daemons. */

t.test("tokens and removal", { timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const makeNode = (number: number, name = `n${number}`) =>
    new DemoNode({ name, address: `127.0.92.${number}`, directory, runtime: "process" });
  const all: DemoNode[] = [];
  const node = (number: number, name?: string) => {
    const made = makeNode(number, name);
    all.push(made);
    return made;
  };
  const [n1, n2, n3, n4] = [node(1), node(2), node(3), node(4)];
  const seed = `${n1.address}:7946`;
  t.teardown(async () => {
    await Promise.all(all.map((each) => each.remove()));
  });

  const listNodes = async (on: DemoNode) => (await on.get<NodeView[]>("/v1/nodes")) ?? [];
  const holdsKey = ({ dataDirectory }: DemoNode) =>
    existsSync(join(dataDirectory, "cluster-key.json"));
  const countVoters = async (on: DemoNode) =>
    (await listNodes(on)).filter(({ role }) => role !== "follower" && role !== "learner").length;
  const token = async (...args: readonly string[]) =>
    await n1.json<CreatedToken>("token", "create", ...args);
  /** Starts a daemon that is expected to exit. */
  const tryJoin = async (
    from: Pick<DemoNode, "name" | "address" | "dataDirectory">,
    environment: Readonly<Record<string, string>>,
  ) =>
    await capture(
      skein,
      [
        ...["daemon", `--name=${from.name}`, `--data-dir=${from.dataDirectory}`],
        ...[`--listen=${from.address}:7946`, "--http-port=8080", "--runtime=process"],
        ...["--timing=local", `--join=${seed}`],
      ],
      { env: environment },
    );

  await startCluster([n1]);

  await t.test(
    "a join without a valid token is rejected with the reason, and leaves no state",
    async (t) => {
      const good = await token();
      const expired = await token("--ttl", "1s");
      const revoked = await token();
      t.equal((await n1.skein("token", "revoke", revoked.id)).status, 0);
      const admin = await token("--role", "admin");
      // Avoid the last characters, some of whose bits are padding.
      const altered = `${good.token.slice(0, 60)}${good.token[60] === "A" ? "B" : "A"}${good.token.slice(61)}`;
      await sleep(1_100);
      const cases: readonly (readonly [
        string,
        Readonly<Record<string, string>>,
        number,
        RegExp,
      ])[] = [
        ["no token", {}, 2, /requires a token/],
        ["nonsense", { SKEIN_TOKEN: "skein1_nonsense" }, 8, /cannot be read/],
        ["an altered token", { SKEIN_TOKEN: altered }, 8, /./],
        ["an expired token", { SKEIN_TOKEN: expired.token }, 8, /expired/],
        ["a revoked token", { SKEIN_TOKEN: revoked.token }, 8, /revoked/],
        ["an API token", { SKEIN_TOKEN: admin.token }, 8, /for API clients and cannot join/],
      ];
      for (const [name, environment, status, message] of cases) {
        const result = await tryJoin(n2, environment);
        t.equal(result.status, status, `${name}: ${result.stderr}`);
        t.match(result.stderr, message, name);
        t.notOk(existsSync(join(n2.dataDirectory, "credentials.json")), name);
        for (const secret of [good, expired, revoked, admin]) {
          t.notOk(result.stderr.includes(secret.token), `${name}: the token is not printed`);
        }
      }
      t.equal((await listNodes(n1)).length, 1);
    },
  );

  await t.test("another cluster's token is not sent to the seed", async (t) => {
    const foreign = node(9, "elsewhere");
    await foreign.start(undefined);
    const theirs = await foreign.json<CreatedToken>("token", "create");
    const result = await tryJoin(n2, { SKEIN_TOKEN: theirs.token });
    t.equal(result.status, 8, result.stderr);
    t.match(result.stderr, /not a member of the cluster/);
    await foreign.remove();
  });

  await t.test(
    "a single-use token admits one node, and new voters get the cluster key",
    async (t) => {
      const once = await token("--uses", "1");
      await n2.start({ seed, token: once.token });
      const second = await tryJoin(n3, { SKEIN_TOKEN: once.token });
      t.equal(second.status, 8);
      t.match(second.stderr, /no uses left/);
      t.match((await n1.skein("token", "ls")).stdout, new RegExp(`${once.id}.* used up`));
      await n3.start({ seed, token: (await token()).token });
      await until("three voters", async () => (await countVoters(n1)) === 3);
      await until("each voter holds the cluster key", async () => [n1, n2, n3].every(holdsKey), {
        timeoutMs: 10_000,
      });
      for (const file of ["cluster-key.json", "credentials.json", "identity.key"]) {
        t.equal(statSync(join(n2.dataDirectory, file)).mode & 0o777, 0o600, file);
      }
      t.notMatch(readFileSync(join(n2.dataDirectory, "credentials.json"), "utf8"), /clusterKey/);
    },
  );

  await t.test("a live node can be removed only by force, and exits immediately", async (t) => {
    const unforced = await n1.skein("node", "rm", "n3");
    t.equal(unforced.status, 7);
    t.match(unforced.stderr, /n3 is alive.*drain n3.*--force n3/);
    const ended = n3.ended();
    const startedAt = performance.now();
    const forced = await n1.skein("node", "rm", "--force", "n3");
    t.equal(forced.status, 0, forced.stderr);
    t.equal(await ended, 8);
    const tookMs = performance.now() - startedAt;
    t.comment(`n3 ended ${Math.round(tookMs)} ms after the command began`);
    t.match(readFileSync(`${n3.dataDirectory}.log`, "utf8"), /removed from its cluster/);
    for (const on of [n1, n2]) {
      await until(`${on.name} lists two`, async () => (await listNodes(on)).length === 2, {
        timeoutMs: 5_000,
      });
    }
    await until("one of the two nodes is a voter", async () => (await countVoters(n1)) === 1, {
      timeoutMs: 20_000,
    });
    t.notOk(holdsKey(n3), "the removed node has deleted the cluster key");
    // Otherwise the second of two nodes keeps the key.
    t.equal((await n1.skein("voters", "1")).status, 0);
    await until(
      "the demoted voter has deleted it too",
      async () => [n1, n2].filter(holdsKey).length === 1,
    );
  });

  await t.test("a removed node cannot rejoin with its old data directory", async (t) => {
    const again = await tryJoin(n3, {});
    t.equal(again.status, 8, again.stderr);
    t.match(again.stderr, /removed from its cluster.*skein node rejoin/s);
    rmSync(join(n3.dataDirectory, "removed"));
    const withoutMarker = await tryJoin(n3, {});
    t.equal(withoutMarker.status, 8, "even without its removal marker");
    t.equal((await listNodes(n1)).length, 2);
  });

  await t.test("a reinstalled node can rejoin under its old name with a new token", async (t) => {
    const { token: text } = await token();
    const follower = holdsKey(n1) ? n2 : n1;
    t.notOk(holdsKey(follower));
    // The seed is not a voter, so it forwards the request.
    await n4.start({ seed: `${follower.address}:7946`, token: text });
    await n4.remove();
    const reinstalled = node(5, "n4");
    const early = await tryJoin(
      { name: "n4", address: reinstalled.address, dataDirectory: join(directory, "other") },
      { SKEIN_TOKEN: text },
    );
    t.equal(early.status, 8, early.stderr);
    t.match(early.stderr, /node rm --force n4/, "the error gives the remedy");
    await until("n4 is failed or left", async () =>
      (await listNodes(n1)).some(({ name, status }) => name === "n4" && status !== "ready"),
    );
    const removed = await n1.skein("node", "rm", "--force", "n4");
    t.equal(removed.status, 0, removed.stderr);
    rmSync(n4.dataDirectory, { recursive: true });
    t.equal((await n1.skein("voters", "5")).status, 0);
    await reinstalled.start({ seed, token: text });
    await until(
      "n4 is ready again",
      async () =>
        (await listNodes(n1)).some(({ name, status }) => name === "n4" && status === "ready"),
      { timeoutMs: 20_000 },
    );
    await until("three voters again", async () => (await countVoters(n1)) === 3);
    t.ok((await n1.get<StatusView>("/v1/status"))?.quorum.hasQuorum);
  });

  await t.test("the logs contain no tokens or private keys", async (t) => {
    const logs = [n1, n2, n3].map(({ dataDirectory }) =>
      readFileSync(`${dataDirectory}.log`, "utf8"),
    );
    for (const log of logs) {
      t.notMatch(log, /skein1_/);
      t.notMatch(log, /PRIVATE KEY/);
    }
  });
});
