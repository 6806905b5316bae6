// The `backups` benchmark: what one change adds to a repository, the daemon's memory, and how long
// a database waits.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { ClusterObserver } from "../../test/e2e/cluster-observer.ts";
import { shortDirectory } from "../../test/e2e/directory.ts";
import { buildImage } from "../../test/e2e/images/build.ts";
import { outputOf } from "../../test/e2e/kubernetes/cluster.ts";
import { shortTimeouts } from "../../test/e2e/one-node.ts";
import { skip } from "../../test/e2e/replication/cluster.ts";
import { TestHosts } from "../../test/e2e/test-hosts.ts";
import { isInstalled } from "../test-tools.ts";
import { UnableToRun } from "./errors.ts";
import { residentMib } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, compareWithLimit, toCase } from "./report.ts";

type Testbed = Awaited<ReturnType<typeof startTestbed>>;

/** `SKEIN_BACKUP_MB` sets the smaller size. The larger one is ten times that. */
const smallMb = Number(process.env["SKEIN_BACKUP_MB"] ?? 500);
/** 100 directories of 1,000 files. */
const createFiles =
  "for d in $(seq 100); do mkdir $d; seq -f $d-%g 1000 | split -l1 -a3 - $d/; done";

export const backupsBench: Bench = {
  name: "backups",
  summary: "off-site backups of many files, of large ones, and of a database",
  loads: ["one-change", "memory", "database"],
  defaults: { rounds: 1, seconds: 1 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  if (skip || !isInstalled("restic")) throw new UnableToRun(skip || "Install the package restic.");
  await using stack = new AsyncDisposableStack();
  const testbed = await startTestbed(stack, options);
  options.log(await testbed.sh("restic version"));
  const cases: Case[] = [];
  if (options.loads.includes("memory")) cases.push(await measureMemory(testbed, options));
  if (options.loads.includes("one-change"))
    for (const volume of ["plain", "pooled"])
      cases.push(await measureChange(testbed, volume, options));
  if (options.loads.includes("database")) cases.push(await measureDatabase(testbed, options));
  return cases;
}

/** One node, with a service for each volume. */
async function startTestbed(stack: AsyncDisposableStack, { log, signal }: BenchOptions) {
  const scope = { teardown: (end: () => void | Promise<void>) => stack.defer(end), comment: log };
  const directory = shortDirectory(scope);
  const hosts = stack.use(await TestHosts.start(1));
  const skein = async (words: string) => {
    signal.throwIfAborted();
    return outputOf([words], await hosts.skein(1, ...words.split(" ")));
  };
  const sh = async (script: string) =>
    outputOf([script], await hosts.execAsync(1, ["sh", "-ec", script]));
  const inVolume = (name: string, script: string) => {
    const pid = `docker inspect -f '{{.State.Pid}}' $(docker ps -qf name=bench.${name})`;
    return sh(`cd /proc/$(${pid})/root/data; ${script}`);
  };
  hosts.startDaemon(1, "--runtime=docker");
  const watch = new ClusterObserver(scope, hosts, [1]);
  await watch.until("the node is ready", 120_000, () => watch.seesAllReady(1));

  const repository = `${directory}/repository`;
  const volume = { "x-backup": { to: repository, secret: "backup", cron: "@yearly" } };
  const using = (name: string) => ({
    ...shortTimeouts,
    image: "skein-test/web:1",
    volumes: [`${name}:/data`],
  });
  const project = {
    name: "bench",
    services: { large: using("large"), plain: using("plain"), pooled: using("pooled") },
    volumes: { large: volume, plain: volume, pooled: { ...volume, "x-copies": 1 } },
    secrets: { backup: { file: "./secret" } },
  };
  mkdirSync(repository);
  writeFileSync(`${directory}/secret`, "password");
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify(project));
  await skein(`up -f ${directory}/compose.yaml`);
  return { skein, sh, inVolume, directory, repository, volume, daemonPid: hosts.daemonPid(1) };
}

async function measureChange(testbed: Testbed, volume: string, { rounds }: BenchOptions) {
  const { skein, sh, inVolume, repository } = testbed;
  const bytesAfter = async (script: string) => {
    await inVolume(volume, script);
    await skein(`volume backup bench_${volume}`);
    return Number.parseInt(await sh(`du -sb ${repository}`), 10);
  };
  let before = await bytesAfter(createFiles);
  const addedKib: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const after = await bytesAfter("echo changed >>1/aaa");
    addedKib.push((after - before) / 1_024);
    before = after;
  }
  return compareWithLimit(`one change, ${volume}`, "KiB", addedKib, 1_024);
}

/** The longest commit of PostgreSQL during a backup, with writes all over 1 GB of tables. */
async function measureDatabase(testbed: Testbed, { rounds, log }: BenchOptions) {
  const { skein, sh, directory, volume } = testbed;
  const image = "skein-test/postgres:1";
  buildImage(image, directory);
  execFileSync("docker", ["save", "-o", `${directory}/image.tar`, image]);
  await sh(`docker load -q -i ${directory}/image.tar`);
  const db = {
    image,
    environment: { POSTGRES_PASSWORD: "password" },
    volumes: ["data:/var/lib/postgresql/data"],
    healthcheck: { test: "pg_isready -h 127.0.0.1", interval: "1s", timeout: "5s" },
  };
  const secrets = { backup: { file: "./secret" } };
  const project = { name: "shop", services: { db }, volumes: { data: volume }, secrets };
  writeFileSync(`${directory}/shop.yaml`, JSON.stringify(project));
  await skein(`up -f ${directory}/shop.yaml`);
  const inDatabase = (script: string) =>
    sh(`docker exec -u postgres -w /tmp $(docker ps -qf name=shop.db) sh -ec '${script}'`);
  await inDatabase("pgbench -q -i -s 68 2>&1");
  const longestMs: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const load = inDatabase(
      "rm -f pgbench_log.*; pgbench -n -c 8 -T 3600 -l 2>&1 & echo $! >pid; wait",
    );
    const { backups } = JSON.parse(await skein("volume backup shop_data --json"));
    // On this signal, pgbench ends as if its time were over.
    await inDatabase("kill -ALRM $(cat pid)");
    log(`${backups[0].method}, ${/tps = \d+/.exec(await load)}`);
    const latencies = await inDatabase(`cut -d" " -f3 pgbench_log.* | sort -n | tail -1`);
    // A dump delays no commit, but is not what this measures.
    longestMs.push(backups[0].method === "paused" ? Number(latencies) / 1_000 : Number.NaN);
  }
  return compareWithLimit("longest commit, 1 GB", "ms", longestMs, 2_000);
}

async function measureMemory({ skein, inVolume, daemonPid }: Testbed, { rounds }: BenchOptions) {
  const peakMib = async (megabytes: number) => {
    await inVolume("large", `head -c ${megabytes}MB /dev/urandom >file`);
    const samples: number[] = [];
    using _sampling = setInterval(() => samples.push(residentMib(daemonPid)), 100);
    await skein("volume backup bench_large");
    await skein("volume restore bench_large --from backup --replace");
    return Math.max(...samples);
  };
  // The first backup and restore load their code.
  await peakMib(1);
  const peer: number[] = [];
  const ours: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    peer.push(await peakMib(smallMb));
    ours.push(await peakMib(10 * smallMb));
  }
  const name = `peak memory, ${10 * smallMb} MB`;
  return toCase({
    name,
    unit: "MiB",
    better: "less",
    ours,
    peer,
    peerName: `${smallMb} MB`,
    bar: 0.9,
  });
}
