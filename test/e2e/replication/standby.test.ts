import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { formatBytes } from "../../../src/lib/units.ts";
import { isLong } from "../../tier.ts";
import { StorageCluster, skip } from "./cluster.ts";
import { Databases } from "./databases.ts";

const timeout = 2_300_000;
const loadMs = isLong ? 20 * 60_000 : 15_000;
const databaseMiB = isLong ? 2_048 : 32;

t.test("standbys", { skip, timeout }, async (t) => {
  const cluster = await StorageCluster.start(t, { dialOutOnly: 3, diskSize: "24G" });
  const databases = new Databases(cluster);
  const signal = AbortSignal.timeout(timeout);
  const poolOf = async (number: number) =>
    (await databases.view())?.copies.find(({ node }) => node === `m${number}`)?.pool;
  for (const node of ["m2", "m3"]) await cluster.skein(`node cordon ${node}`);
  await databases.deploy({});
  await databases.whenServing([1]);
  await cluster.skein("node uncordon m3");
  t.comment(await databases.deploy({ "x-copies": 2 }));
  const { primary, standby } = await databases.whenProtected();
  await cluster.skein("node uncordon m2");

  await t.test("one line gives a volume a standby, on a node that only dials out", async (t) => {
    t.strictSame([primary, standby], [1, 3]);
    t.strictSame(await databases.verify(), []);
    t.match(await cluster.skein("volume ls"), /shop_pg +protected +m3 +standby/);
  });

  await t.test("an idle volume causes no snapshots and no log entries", async (t) => {
    await databases.stopClients();
    // PostgreSQL writes by itself for minutes after its last commit.
    await databases.exec(
      primary,
      "postgres",
      "psql -c 'alter system set autovacuum = off' -c 'select pg_reload_conf()' -c checkpoint",
    );
    const read = async () => {
      const { snapshots } = await cluster
        .api()
        .call("listSnapshots", { params: { volume: "shop_pg" }, signal });
      return `${snapshots.at(-1)?.id} at ${(await cluster.api().call("status", { signal })).commitIndex}`;
    };
    let last = { state: "", sinceMs: 0 };
    await cluster.until("two cycles change nothing, although files are read", async () => {
      await databases.exec(primary, "sqlite", "cat /lite/db >/dev/null; sleep 1");
      const state = await read();
      if (state !== last.state) last = { state, sinceMs: Date.now() };
      return Date.now() - last.sinceMs > 12_000;
    });
    t.equal((await databases.view())?.state, "protected");
  });

  await t.test("a silent standby blocks no commit", async (t) => {
    await databases.whenServing();
    const fromMs = Date.now();
    cluster.hosts.freezeDaemon(standby, "SIGSTOP");
    await cluster.until(
      "a transfer is overdue",
      async () => ((await databases.view())?.copies[1]?.lagMs ?? 0) > 11_000,
    );
    t.strictSame(await databases.verify([primary]), []);
    t.comment(`longest pause: ${databases.longestPauseMs(fromMs)} ms`);
    cluster.hosts.freezeDaemon(standby, "SIGCONT");
    await databases.whenReplicated(standby);
  });

  await t.test("a filling pool grows, and a full standby blocks no commit", async (t) => {
    await databases.whenServing();
    const fill = (directory: string, spare: string) =>
      `cd ${directory}; fallocate -l $(($(df -B1 --output=avail . | tail -1) - ${spare})) fill`;
    await cluster.sh(standby, fill("/var/lib/skein", "200000000"));
    await cluster.sh(standby, fill("/var/lib/skein/skein-pools/*/", "8000000"));
    const before = (await poolOf(primary))?.sizeBytes ?? 0;
    await cluster.sh(primary, fill("/var/lib/skein/skein-pools/*/", "300000000"));
    await cluster.until(
      "the pool grows",
      async () => ((await poolOf(primary))?.sizeBytes ?? 0) > before,
    );
    await databases.exec(primary, "sqlite", "head -c 64M /dev/zero >/lite/large");
    await cluster.until("a transfer fails", () =>
      cluster.hosts.daemonLog(primary).includes("No space left"),
    );
    t.strictSame(await databases.verify([primary]), []);
    t.match(await cluster.skein("status"), /shop_\w+.*degraded/s);
    await cluster.sh(standby, "rm /var/lib/skein/fill");
    await databases.whenReplicated(standby);
    for (const number of [primary, standby])
      await cluster.sh(number, "rm /var/lib/skein/skein-pools/*/fill");
    await databases.whenProtected();
  });

  // After the case above: a full standby would make room by deleting this history.
  await t.test("under a steady load the standby keeps up, and the pool levels off", async (t) => {
    await databases.exec(
      primary,
      "postgres",
      "psql -c 'alter system reset autovacuum' -c 'select pg_reload_conf()'",
    );
    await databases.exec(primary, "postgres", "pgbench --initialize --quiet");
    const load = databases.exec(primary, "postgres", `pgbench -n -c4 -R100 -T${loadMs / 1_000}`);
    const samples = [];
    for (const endMs = Date.now() + loadMs; Date.now() < endMs; await sleep(500)) {
      const { state, copies = [] } = (await databases.view()) ?? {};
      samples.push({
        state,
        lagMs: copies[1]?.lagMs ?? 0,
        usedBytes: copies[0]?.pool?.usedBytes ?? 0,
      });
    }
    t.comment(/^tps.*/m.exec(await load)?.[0]);
    t.comment(`highest lag: ${Math.max(...samples.map(({ lagMs }) => lagMs))} ms`);
    const quarters = Map.groupBy(samples, (_, i) => Math.floor((4 * i) / samples.length));
    const peaks = Array.from(quarters.values(), (each) =>
      Math.max(...each.map(({ usedBytes }) => usedBytes)),
    );
    t.comment(`pool use in each quarter: ${peaks.map(formatBytes).join(", ")}`);
    t.strictSame([...new Set(samples.map(({ state }) => state))], ["protected"]);
    // The snapshots of the last ten minutes accumulate first, and use levels off only after this run.
    if (isLong) t.ok((peaks[3] ?? 0) < 1.2 * (peaks[2] ?? 0), "the last quarter adds under 20 %");
    await databases.whenReplicated(standby);
    t.strictSame(await databases.verify(), []);
  });

  await t.test("draining a busy database loses nothing", async (t) => {
    await databases.whenServing();
    // One unit of scale is 15 MiB.
    await databases.exec(
      primary,
      "postgres",
      `pgbench -iq -I dtGp -s ${Math.ceil(databaseMiB / 15)}; psql -c checkpoint`,
    );
    await databases.whenReplicated(standby);
    await databases.whenProtected();
    const load = t.rejects(
      databases.exec(primary, "postgres", "pgbench -n -c4 -R100 -T2000"),
      /Run was aborted|exited with 137/,
      "the load runs until the stop",
    );
    const fromMs = Date.now();
    t.comment(await cluster.skein(`node drain m${primary}`));
    await databases.whenServing([standby]);
    t.comment(`pause with ${databaseMiB} MiB: ${databases.longestPauseMs(fromMs)} ms`);
    await load;
    t.strictSame(await databases.verify([standby]), []);
  });
});
