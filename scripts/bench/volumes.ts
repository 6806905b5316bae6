// The `volumes` benchmark: what `x-copies: 2` costs PostgreSQL, and how long its outages are.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { databaseImage, StorageCluster, skip } from "../../test/e2e/replication/cluster.ts";
import { Databases } from "../../test/e2e/replication/databases.ts";
import { UnableToRun } from "./errors.ts";
import { type Bench, type BenchOptions, type Case, compareWithLimit, toCase } from "./report.ts";

type Testbed = { readonly cluster: StorageCluster; readonly databases: Databases };

const loads = { pgbench: measureThroughput, drain: measureDrain, "power-loss": measurePowerLoss };
/** About 150 MiB. */
const initialize = "pgbench -iq -I dtGvp -s 10 && psql -c checkpoint && sync -f /pg";

export const volumesBench: Bench = {
  name: "volumes",
  summary: "PostgreSQL on a replicated volume, against a plain one",
  loads: Object.keys(loads),
  defaults: { rounds: 3, seconds: 15 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  if (skip) throw new UnableToRun(skip);
  await using stack = new AsyncDisposableStack();
  const scope = {
    teardown: (end: () => void | Promise<void>) => stack.defer(end),
    comment: options.log,
  };
  // A disk image under each host would slow the plain volume, and flatter the ratio.
  const cluster = await StorageCluster.start(scope, { usesHostDisk: true });
  const databases = new Databases(cluster);
  await databases.deploy({ "x-copies": 2 });
  await databases.exec(await databases.whenServing(), "postgres", initialize);
  await databases.whenReplicated((await databases.whenProtected()).standby);
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(loads))
    if (options.loads.includes(name))
      cases.push(...(await measure({ cluster, databases }, options)));
  return cases;
}

async function measureThroughput(testbed: Testbed, { rounds, seconds, signal }: BenchOptions) {
  const { cluster, databases } = testbed;
  const { primary, third } = await databases.whenProtected();
  await databases.stopClients();
  const file = join(cluster.directory, "plain.yaml");
  const postgres = {
    image: databaseImage,
    command: "serve-postgres",
    volumes: ["pg:/pg"],
    healthcheck: { test: "pg_isready", start_period: "1m", start_interval: "1s" },
    deploy: { placement: { constraints: [`node.hostname==m${third}`] } },
  };
  await writeFile(
    file,
    JSON.stringify({ name: "plain", services: { postgres }, volumes: { pg: {} } }),
  );
  await cluster.skein(`up -f ${file}`);
  await databases.exec(third, "postgres", initialize);
  const pgbench = async (host: number) => {
    const output = await databases.exec(host, "postgres", `pgbench -n -c8 -T${seconds}`);
    return Number(/^tps = ([\d.]+)/m.exec(output)?.[1]);
  };
  const readLagMs = async () => (await databases.view())?.copies[1]?.lagMs ?? Number.NaN;
  const [ours, peer, lags]: [number[], number[], number[]] = [[], [], []];
  for (let round = 0; round < rounds; round += 1) {
    peer.push(await pgbench(third));
    const samples = Array.fromAsync({ length: 2 * seconds }, async () => {
      await sleep(500, undefined, { signal });
      return await readLagMs();
    });
    const [rate, lagsMs] = await Promise.all([pgbench(primary), samples]);
    ours.push(rate);
    lags.push(Math.max(...lagsMs) / 1_000);
    // The last transfer would slow the plain volume's next round.
    await sleep(6_000, undefined, { signal });
  }
  await cluster.skein(`down -f ${file} --volumes --yes`);
  return [
    toCase({
      name: "pgbench",
      unit: "tx/s",
      better: "more",
      ours,
      peer,
      peerName: "plain",
      bar: 0.6,
    }),
    compareWithLimit("highest lag", "s", lags, 10),
  ];
}

async function measureDrain({ cluster, databases }: Testbed, { rounds, signal }: BenchOptions) {
  const pauses: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    signal.throwIfAborted();
    const { primary, standby } = await databases.whenProtected();
    await databases.whenServing();
    const fromMs = Date.now();
    // It fails when the database stops.
    const load = databases.exec(primary, "postgres", "pgbench -n -c4 -R100 -T600").catch(() => "");
    await cluster.skein(`node drain m${primary}`);
    await Promise.all([load, databases.whenServing([standby])]);
    pauses.push(databases.longestPauseMs(fromMs) / 1_000);
    await cluster.skein(`node uncordon m${primary}`);
  }
  return [compareWithLimit("pause in a drain", "s", pauses, 10)];
}

async function measurePowerLoss({ cluster, databases }: Testbed, { rounds, signal }: BenchOptions) {
  const outages: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    signal.throwIfAborted();
    const { primary, standby } = await databases.whenProtected();
    await databases.whenServing();
    const fromMs = Date.now();
    await cluster.cutPower(primary);
    await databases.whenServing([standby]);
    outages.push((Date.now() - fromMs) / 1_000);
    await cluster.boot(primary);
  }
  return [compareWithLimit("outage after a power loss", "s", outages, 45)];
}
