import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { StatusView } from "../../../src/api/contract/index.ts";
import { openGenerationFile } from "../../../src/node/identity/stale-disk/generation-file.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** A running node's disk is copied. The copy boots as a clone, and later replaces that disk. */

const skip = testHostsUnavailable() ?? false;

const compose = `name: shop
services:
  db:
    image: skein-test/web:1
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.labels.db==true] } }
volumes: { data: {} }
`;

t.test(
  "a disk that is older than the cluster's knowledge",
  { skip, timeout: 900_000 },
  async (t) => {
    await using hosts = await TestHosts.start(3);
    const watch = new ClusterObserver(t, hosts, [1, 2, 3]);
    const directory = shortDirectory(t);
    const snapshot = join(directory, "snapshot");
    const tokenFile = join(directory, "join.token");
    const seed = `${hosts.address(1)}:7946`;
    const must = async (...args: readonly string[]) => {
      const { status, stdout, stderr } = await hosts.skein(1, ...args);
      if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stderr}`);
      return stdout;
    };
    const run = (number: number, ...args: readonly string[]) => hosts.skein(number, ...args);
    const rejoin = (number: number, ...flags: readonly string[]) =>
      run(number, "node", "rejoin", "--join", seed, "--token-file", tokenFile, ...flags);
    const restoreSnapshot = (number: number) => {
      hosts.exec(number, ["sh", "-c", "rm -rf /var/lib/skein/*"]);
      execFileSync("cp", ["--archive", `${snapshot}/.`, hosts.dataPath(number)]);
    };
    const untilAlert = (reason: string) =>
      watch.until(`m1 has the alert ${reason}`, 60_000, async () => {
        const { attention = [] } = await hosts.skeinJson<StatusView>(1, "status");
        return attention.some((alert) => alert.reason === reason);
      });
    const untilDbRuns = () =>
      watch.until("the database runs on m2", 60_000, () => watch.allContainers([2]).length === 1);

    await watch.startCluster({ members: [1, 2] });
    writeFileSync(join(directory, "compose.yaml"), compose);
    writeFileSync(tokenFile, await must("token", "create"));
    await must("node", "label", "m2", "db=true");
    await must("up", "-f", join(directory, "compose.yaml"));
    await must("exec", "shop/db", "sh", "-c", "echo rows >/data/table");
    const [container] = watch.allContainers([2]);
    mkdirSync(join(hosts.dataPath(2), "skein-pools"), { recursive: true });
    writeFileSync(join(hosts.dataPath(2), "skein-pools/kept"), "a pool");
    hosts.freezeDaemon(2, "SIGSTOP");
    execFileSync("cp", ["--archive", hosts.dataPath(2), snapshot]);
    hosts.freezeDaemon(2, "SIGCONT");
    const { count } = openGenerationFile(snapshot).load().own;
    await watch.until("m1 has recorded a later generation of m2", 60_000, () =>
      openGenerationFile(hosts.dataPath(1))
        .load()
        .peers.some(([, generation]) => generation.count > count),
    );

    await t.test("a clone that boots unplugged stands back once it is connected", async (t) => {
      restoreSnapshot(3);
      hosts.cut(3);
      const exited = once(hosts.startDaemon(3), "exit");
      await watch.until("the clone runs", 60_000, async () => (await watch.nodes(3)).length > 0);
      hosts.heal(3);
      t.equal((await exited)[0], 8);
      t.match(hosts.daemonLog(3), /stands back.*m1 has seen a later state.*skein node rejoin/);
      await untilAlert("node_copied");
      const original = (await watch.nodes(1)).find(({ name }) => name === "m2");
      t.equal(original?.address, `${hosts.address(2)}:7946`, "the original keeps its record");
      t.strictSame(watch.allContainers([2]), [container], "and its container");
    });

    await t.test("the clone rejoins, but not in the place of its running original", async (t) => {
      const refused = await rejoin(3, "--name", "m2");
      t.equal(refused.status, 8);
      t.match(refused.stderr, /m2 is still running.*another --name/);
      t.equal((await once(hosts.startDaemon(3), "exit"))[0], 8, "the refusal has changed nothing");
      const joined = await rejoin(3);
      t.equal(joined.status, 0, joined.stderr);
      hosts.startDaemon(3);
      await watch.untilReady();
      t.match((await rejoin(3)).stderr, /daemon is running/, "a running node is left alone");
    });

    await t.test("a voter that is restored from a snapshot stands back", async (t) => {
      await hosts.signalDaemon(2, "SIGKILL");
      await hosts.skein(2, "proxy", "--stop", "--socket", "/run/skein/proxy.sock");
      restoreSnapshot(2);
      t.equal((await once(hosts.startDaemon(2), "exit"))[0], 8);
      t.strictSame(watch.allContainers([2]), [], "its containers are stopped");
      await untilAlert("node_stale");
      t.comment(await must("status"));
      t.comment(hosts.daemonLog(2).trimEnd().split("\n").at(-1));
    });

    await t.test("it rejoins with its data, which only the operator can put to use", async (t) => {
      const unconfirmed = await rejoin(2);
      t.equal(unconfirmed.status, 2, "the cluster cannot tell this host from a clone of m2");
      t.match(unconfirmed.stderr, /still has a node m2.*--yes/s);
      const joined = await rejoin(2, "--yes");
      t.equal(joined.status, 0, joined.stderr);
      t.comment(joined.stdout + joined.stderr);
      t.equal(readFileSync(join(hosts.dataPath(2), "skein-pools/kept"), "utf8"), "a pool");
      t.equal(hosts.docker(2, "ps", "-aq").stdout, "", "the former containers are gone");
      hosts.startDaemon(2);
      await watch.untilReady();
      await untilAlert("data_lost");
      t.comment(await must("status"));
      t.strictSame(watch.allContainers([2]), [], "no task starts on the older volume");
      t.comment(await must("volume", "adopt", "shop_data", "--node", "m2"));
      await untilDbRuns();
    });

    await t.test("a removed node rejoins, and its service finds the current data", async (t) => {
      await must("node", "rm", "--force", "m2");
      await watch.until("m2 has exited", 60_000, async () => {
        const isMarked = existsSync(join(hosts.dataPath(2), "removed"));
        return isMarked && /removed from its cluster.*rejoin.*FILE\n$/.test(hosts.daemonLog(2));
      });
      const joined = await rejoin(2, "--label", "db=true");
      t.equal(joined.status, 0, joined.stderr);
      hosts.startDaemon(2, "--label", "db=true");
      await untilDbRuns();
      const [id = ""] = watch.allContainers([2]);
      t.equal(hosts.docker(2, "exec", id, "busybox", "cat", "/data/table").stdout, "rows\n");
    });

    await t.test("a healthy node leaves for a new cluster only when told so", async (t) => {
      await hosts.signalDaemon(3, "SIGTERM");
      const unconfirmed = await hosts.skein(3, "node", "rejoin", "--join", "");
      t.equal(unconfirmed.status, 2, unconfirmed.stderr);
      const created = await hosts.skein(3, "node", "rejoin", "--join", "", "--yes");
      t.equal(created.status, 0, created.stderr);
      hosts.startDaemon(3);
      await watch.untilReady([3]);
    });
  },
);
