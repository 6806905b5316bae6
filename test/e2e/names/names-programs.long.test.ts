import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { neighbour } from "../machines.ts";
import { Cluster, clusterUnavailable, numbers } from "./cluster.ts";
import { manyAddresses } from "./outside.ts";
import { probing } from "./probe.ts";
import { loadPrograms, query, running } from "./programs.ts";
import { namesOfWeb } from "./shop.ts";

const skip = notLong ?? clusterUnavailable() ?? longPackagesMissing() ?? false;
const redis = "redis-server --protected-mode no --repl-diskless-sync-delay 0";
const php = "php -d extension=igbinary -d extension=redis -d extension=pgsql";
const printer = "10.98.0.99";

const services = {
  client: running("/musl serve client", [1]),
  web: probing("serve web 80", numbers, { networks: { default: { aliases: ["www"] } } }),
  app: running(`${php} -S 0.0.0.0:8000 /visits.php`, numbers, { ports: ["8080:8000"] }),
  db: running("sh /postgres.sh", [1, 2]),
  cache: running(redis, [3]),
  dns: running(`dnsmasq --no-daemon --no-resolv --host-record=printer.lan,${printer}`, [2], {
    ports: ["5300:53/udp"],
  }),
  master: running(redis, [3]),
  replica: running(`${redis} --replicaof master.1 6379`, [1, 2]),
  sentinel: running("sh /sentinel.sh", numbers),
};

t.test(
  "service discovery with real Debian programs on three nodes",
  { skip, timeout: 900_000 },
  async (t) => {
    const cluster = await Cluster.start(t);
    const { machines, watch } = cluster;
    await loadPrograms(cluster);
    await cluster.up("shop", { services });
    const client = await cluster.inside("shop/client");
    const untilSays = (wanted: string, ask: () => Promise<string>) =>
      watch.until(`the output contains ${JSON.stringify(wanted)}`, 60_000, async () =>
        (await ask()).includes(wanted),
      );

    await t.test("[F8] Go's resolver agrees with the C libraries", async (t) => {
      const wanted = { ...(await namesOfWeb(client)), "many.outside.test": manyAddresses.join() };
      t.strictSame(await client.resolve(Object.keys(wanted), "go"), wanted);
    });

    await t.test(
      "[F7] a web application on every node shares one Postgres and one Redis",
      async (t) => {
        await untilSays("PostgreSQL", () => query(client, "db.1", "select version()"));
        t.equal(await query(client, "db.1", "create table visits (id serial)"), "");
        const targets = numbers.map((number) => ({ host: machines.address(number), port: 8080 }));
        const bodies = (await machines.request(targets, 30)).map(({ body }) => body);
        t.strictSame(
          bodies,
          Array.from({ length: 30 }, (_, i) => `${i + 1} ${i + 1}`),
        );
      },
    );

    await t.test(
      "[F14] a Postgres standby on another node streams from db.1, which sees its virtual IP",
      async (t) => {
        t.equal(new Set((await cluster.tasks("shop/db")).map(({ node }) => node)).size, 2);
        const standbys = "select client_addr, application_name, state from pg_stat_replication";
        await untilSays(`${await client.address("db.2")}|walreceiver|streaming`, () =>
          query(client, "db.1", standbys),
        );
        await query(client, "db.1", "create table notes as select 'streamed'");
        await untilSays("streamed|t", () =>
          query(client, "db.2", "select *, pg_is_in_recovery() from notes"),
        );
      },
    );

    await t.test(
      "[F10] dnsmasq is reachable by name, and on its published port on every node",
      async (t) => {
        const ask = ["busybox", "nslookup", "-type=a", "printer.lan"];
        t.match(await client.run(...ask, "dns"), printer);
        for (const number of numbers) {
          t.match(
            await cluster.run(neighbour.number, ...ask, `${machines.address(number)}:5300`),
            printer,
          );
        }
      },
    );

    await t.test(
      "[F14] Redis with two replicas and three Sentinels survives the loss of the master's node",
      async (t) => {
        const ask = (host: string, command: string) =>
          client.run("redis-cli", "-u", `redis://${host}`, ...command.split(" "));
        const master = async () =>
          (await ask("sentinel:26379", "sentinel get-master-addr-by-name main")).split("\n")[0] ??
          "";
        const replicas = [await client.address("replica.1"), await client.address("replica.2")];
        for (const slot of numbers) {
          await untilSays("slaves=2,sentinels=3", () =>
            ask(`sentinel.${slot}:26379`, "info sentinel"),
          );
        }
        t.equal(await ask(await master(), "set before kept"), "OK");
        for (const replica of replicas) await untilSays("kept", () => ask(replica, "get before"));

        await machines.kill(3);
        let next = "";
        await watch.until("a replica is the master", 60_000, async () => {
          next = await master();
          return replicas.includes(next);
        });
        t.equal(await ask(next, "get before"), "kept");
        t.equal(await ask(next, "set after copied"), "OK");
        for (const replica of replicas) await untilSays("copied", () => ask(replica, "get after"));

        // The old master's replacement has the address that the Sentinels know, and becomes a
        // replica.
        await machines.start(3);
        machines.startDaemon(3);
        await untilSays("copied", () => ask("master.1", "get after"));
      },
    );
  },
);
