import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { notLong } from "../../tier.ts";
import { defaultSocket } from "../cluster-observer.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { compilers, failures, probeService } from "../discovery/probe.ts";
import { neighbour } from "../test-hosts.ts";
import { listScalingEvents, startClients } from "./load.ts";

const skip = notLong ?? clusterUnavailable() ?? false;
const timeout = 600_000;
const image = "skein-test/scaled:1";
const deploy = { update_config: { monitor: "0s" } };
const windows = { window: "5s", cooldown: "10s" };
const app = (port: number, autoscale: object) => ({
  image,
  command: "/app",
  ports: [`${port}:80`],
  "x-autoscale": autoscale,
  deploy,
});

const longTimeout = { PROBE_LONG_TIMEOUT: "1" };
Object.assign(process.env, longTimeout);

async function start(t: Test) {
  const cluster = await ProbeCluster.start(t);
  const { hosts, watch } = cluster;
  const folder = join(cluster.directory, "app");
  const sources = import.meta.dirname;
  mkdirSync(folder);
  execFileSync(compilers.musl, [
    "-static",
    "-pthread",
    "-o",
    join(folder, "app"),
    join(sources, "app.c"),
  ]);
  await cluster.importImage(image, folder);
  const api = createApiClient(socketTransport(hosts.pathOf(1, defaultSocket)));
  return {
    cluster,
    until: (name: string, predicate: (service: ServiceView) => unknown) =>
      watch.until(`${name}: ${predicate}`, 90_000, async () =>
        (await api.call("listServices", { query: {}, signal: AbortSignal.timeout(timeout) })).some(
          (each) => each.name === name && predicate(each),
        ),
      ),
    steps: (name: string) => listScalingEvents(api, name, AbortSignal.timeout(timeout)),
    clients: (count: number, portAndPath: string, on: readonly number[] = numbers) => {
      const clients = startClients(hosts, count, portAndPath, on);
      t.teardown(() => void clients.input.destroy());
      return clients;
    },
  };
}

t.test(
  "replicas follow a load of 2, 200 and 2 clients on three nodes",
  { skip, timeout },
  async (t) => {
    const { cluster, until, steps, clients } = await start(t);
    const services = {
      requests: app(8001, { max: 12, concurrency: 20, ...windows }),
      cpu: {
        ...app(8002, { min: 2, max: 5, cpu: "50%", ...windows }),
        deploy: { ...deploy, resources: { reservations: { cpus: "0.1" } } },
      },
    };
    await cluster.up("load", { services });
    for (const [name, port, least, most] of [
      ["requests", 8001, 1, 9],
      ["cpu", 8002, 2, 5],
    ] as const) {
      const { input, results } = clients(0, `${port}/work`);
      input.write("2\n");
      await cluster.watch.until("the load is seen", 60_000, async () =>
        /now +Average over 5s: (?!0 )/.test(
          (await cluster.hosts.skein(2, "why", `load/${name}`)).stdout,
        ),
      );
      const risesAtMs = Date.now();
      input.write("200\n");
      await until(name, ({ running, desired }) => running >= most && running === desired);
      t.comment(`${name}: all serve after ${Date.now() - risesAtMs} ms`);
      await cluster.up("load", { services });
      if (name === "requests") {
        const leader = await cluster.watch.leader(1);
        await cluster.hosts.signalDaemon(leader, "SIGKILL");
        cluster.hosts.startDaemon(leader);
        await cluster.untilHealthy();
      }
      // Longer than a cooldown, during which it must not scale down.
      await sleep(12_000);
      const fallsAtMs = Date.now();
      input.write("2\n");
      await until(name, ({ desired, stopping }) => desired === least && stopping === 0);
      input.end();
      const taken = await steps(name);
      t.comment(
        taken
          .map(
            ({ from, to, atMs }) => `${to} after ${atMs - (to > from ? risesAtMs : fallsAtMs)} ms`,
          )
          .join(", "),
      );
      t.match(
        taken.map(({ from, to }) => (to > from ? "+" : "-")).join(""),
        /^\++-+$/,
        "up, then down",
      );
      t.strictSame((await results).failures, [], `${(await results).answered} requests`);
    }
  },
);

t.test("a service scales to zero and wakes on three nodes", { skip, timeout }, async (t) => {
  const { cluster, until, steps, clients } = await start(t);
  const sleeps = { min: 0, max: 1, idle: "2s" };
  const untilAsleep = (name: string) =>
    until(name, ({ isAsleep, stopping }) => isAsleep && stopping === 0);
  const db = probeService("serve db 7000", [2], { ports: ["7000:7000", "7000:7000/udp"] });
  const services = {
    web: app(8001, sleeps),
    db,
    caller: probeService("serve caller 7000", [1, 2], { environment: longTimeout }),
    outsider: probeService("serve outsider 7000", [1], { networks: ["apart"] }),
  };
  const up = (more: object = {}) =>
    cluster.up("zero", { services: { ...services, ...more }, networks: { apart: {} } });
  await up();
  const [far, near] = [
    await cluster.inside("zero/caller", 1),
    await cluster.inside("zero/caller", 2),
  ];

  await t.test("any node holds requests while the service wakes", { timeout }, async (t) => {
    for (const [count, on] of [
      [1, 1],
      [1, 2],
      [1, 3],
      [500, 2],
    ] as const) {
      await untilAsleep("web");
      const { answered } = await clients(count, "8001/", [on]).results;
      t.equal(answered, count);
    }
  });

  await t.test("a service with open connections does not scale to zero", { timeout }, async (t) => {
    using older = near.hold("db:7000", "tcp");
    await older.send("before");
    await up({ db: { ...db, "x-autoscale": sleeps } });
    await sleep(7_000);
    t.equal((await older.send("after")).by, "db");
    const calls = await near.connectDuring("db:7000", async () => {
      older[Symbol.dispose]();
      await sleep(7_000);
    });
    t.strictSame(failures(calls), []);
    t.strictSame(await steps("db"), []);
  });

  await t.test(
    "service connections and published ports wake it, but a task on another network does not",
    { timeout },
    async (t) => {
      await untilAsleep("db");
      const outsider = await cluster.inside("zero/outsider");
      t.ok((await outsider.connect(`${await far.address("db")}:7000`)).error);
      t.equal((await steps("db")).length, 1);
      const [outside, published] = [
        cluster.on(neighbour.number),
        `${cluster.hosts.address(3)}:7000`,
      ];
      for (const [from, target, protocol] of [
        [far, "db:7000", "tcp"],
        [near, "db.1:7000", "tcp"],
        [far, "db:7000", "udp"],
        [outside, published, "tcp"],
        [outside, published, "udp"],
      ] as const) {
        await untilAsleep("db");
        t.match(await from.connect(target, protocol), { by: "db" }, `${target}/${protocol}`);
      }
    },
  );
});
