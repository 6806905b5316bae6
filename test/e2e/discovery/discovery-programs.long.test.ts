import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { neighbour } from "../test-hosts.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "./cluster.ts";
import { manyAddresses } from "./outside.ts";
import { probeService } from "./probe.ts";
import { loadPrograms, programService, query } from "./programs.ts";
import { expectedWebNames } from "./shop.ts";

const skip = notLong ?? clusterUnavailable() ?? longPackagesMissing() ?? false;
const redis = "redis-server --protected-mode no --repl-diskless-sync-delay 0";
const php = "php -d extension=igbinary -d extension=redis -d extension=pgsql";
const printer = "10.98.0.99";

const services = {
  client: programService("/musl serve client", [1]),
  web: probeService("serve web 80", numbers, { networks: { default: { aliases: ["www"] } } }),
  app: programService(`${php} -S 0.0.0.0:8000 /visits.php`, numbers, { ports: ["8080:8000"] }),
  db: programService("sh /postgres.sh", [1, 2]),
  cache: programService(redis, [3]),
  dns: programService(`dnsmasq --no-daemon --no-resolv --host-record=printer.lan,${printer}`, [2], {
    ports: ["5300:53/udp"],
  }),
  master: programService(redis, [3]),
  replica: programService(`${redis} --replicaof master.1 6379`, [1, 2]),
  sentinel: programService("sh /sentinel.sh", numbers),
};

t.test(
  "service discovery with real Debian programs on three nodes",
  { skip, timeout: 900_000 },
  async (t) => {
    const cluster = await ProbeCluster.start(t);
    const { hosts, watch } = cluster;
    await loadPrograms(cluster);
    await cluster.up("shop", { services });
    const client = await cluster.inside("shop/client");
    const untilOutput = (expected: string, request: () => Promise<string>) =>
      watch.until(`the output contains ${JSON.stringify(expected)}`, 60_000, async () =>
        (await request()).includes(expected),
      );

    await t.test("Go's resolver agrees with the C libraries", async (t) => {
      const expected = {
        ...(await expectedWebNames(client)),
        "many.outside.test": manyAddresses.join(),
      };
      t.strictSame(await client.resolve(Object.keys(expected), "go"), expected);
    });

    await t.test("a web application on every node shares one Postgres and one Redis", async (t) => {
      await untilOutput("PostgreSQL", () => query(client, "db.1", "select version()"));
      t.equal(await query(client, "db.1", "create table visits (id serial)"), "");
      const targets = numbers.map((number) => ({ host: hosts.address(number), port: 8080 }));
      const bodies = (await hosts.request(targets, 30)).map(({ body }) => body);
      t.strictSame(
        bodies,
        Array.from({ length: 30 }, (_, i) => `${i + 1} ${i + 1}`),
      );
    });

    await t.test(
      "a Postgres standby on another node streams from db.1, which sees its virtual IP",
      async (t) => {
        t.equal(new Set((await cluster.tasks("shop/db")).map(({ node }) => node)).size, 2);
        const standbys = "select client_addr, application_name, state from pg_stat_replication";
        await untilOutput(`${await client.address("db.2")}|walreceiver|streaming`, () =>
          query(client, "db.1", standbys),
        );
        await query(client, "db.1", "create table notes as select 'streamed'");
        await untilOutput("streamed|t", () =>
          query(client, "db.2", "select *, pg_is_in_recovery() from notes"),
        );
      },
    );

    await t.test(
      "dnsmasq is reachable by name, and on its published port on every node",
      async (t) => {
        const request = ["busybox", "nslookup", "-type=a", "printer.lan"];
        t.match(await client.run(...request, "dns"), printer);
        for (const number of numbers) {
          t.match(
            await cluster.run(neighbour.number, ...request, `${hosts.address(number)}:5300`),
            printer,
          );
        }
      },
    );

    await t.test(
      "Redis with two replicas and three Sentinels survives the loss of the master's node",
      async (t) => {
        const request = (host: string, command: string) =>
          client.run("redis-cli", "-u", `redis://${host}`, ...command.split(" "));
        const master = async () =>
          (await request("sentinel:26379", "sentinel get-master-addr-by-name main")).split(
            "\n",
          )[0] ?? "";
        const replicas = [await client.address("replica.1"), await client.address("replica.2")];
        for (const slot of numbers) {
          await untilOutput("slaves=2,sentinels=3", () =>
            request(`sentinel.${slot}:26379`, "info sentinel"),
          );
        }
        t.equal(await request(await master(), "set before kept"), "OK");
        for (const replica of replicas)
          await untilOutput("kept", () => request(replica, "get before"));

        await hosts.kill(3);
        let next = "";
        await watch.until("a replica is the master", 60_000, async () => {
          next = await master();
          return replicas.includes(next);
        });
        t.equal(await request(next, "get before"), "kept");
        t.equal(await request(next, "set after copied"), "OK");
        for (const replica of replicas)
          await untilOutput("copied", () => request(replica, "get after"));

        // The old master's replacement has the address that the Sentinels know, and becomes a
        // replica.
        await hosts.start(3);
        hosts.startDaemon(3);
        await untilOutput("copied", () => request("master.1", "get after"));
      },
    );
  },
);
