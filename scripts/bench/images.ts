// The `images` benchmark: image distribution, compared with `docker save | ssh docker load`.

import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { sshdWithoutHome } from "../test-tools.ts";
import { UnableToRun } from "./errors.ts";
import { findPrograms } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad, toCase } from "./report.ts";

const needed = [
  { program: "ssh", package: "openssh-client" },
  { program: "sshd", package: "openssh-server" },
] as const;

/** Layer sizes in megabytes. With the small image, process startup dominates. */
const sizes = {
  "20mb": { layers: [12, 6, 2], bar: null },
  "500mb": { layers: [300, 150, 50], bar: 1 / 1.5 },
};
const receivers = [2, 3];
const timeoutMs = 300_000;

export const imagesBench: Bench = {
  name: "images",
  summary:
    "time until one node's image runs on two others, compared with docker save | ssh | docker load",
  loads: Object.keys(sizes),
  defaults: { rounds: 5, seconds: 1 },
  run,
};

type Testbed = BenchOptions & {
  readonly hosts: TestHosts;
  readonly directory: string;
  readonly skein: string;
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  const sshd = findPrograms(needed).get("sshd") ?? "sshd";
  options.log(describeLoad());
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const skein = await buildPackage(temporary.path);
  await using hosts = await TestHosts.start(3, { skein });
  const testbed = { ...options, hosts, directory: temporary.path, skein };
  await startSsh(testbed, sshd);
  await startCluster(testbed);
  const cases: Case[] = [];
  for (const [name, { layers, bar }] of Object.entries(sizes)) {
    if (!options.loads.includes(name)) continue;
    const [ours, peer]: [number[], number[]] = [[], []];
    for (let round = 1; round <= options.rounds; round += 1) {
      const image = `bench-${name}:${round}`;
      await buildImage(testbed, image, layers);
      peer.push(await measureSsh(testbed, image));
      ours.push(await measureSkein(testbed, image));
      options.log(`${image}: ${ours.at(-1)?.toFixed(1)} s, by ssh ${peer.at(-1)?.toFixed(1)} s`);
    }
    cases.push(toCase({ name, unit: "s", better: "less", ours, peer, peerName: "ssh", bar }));
  }
  return cases;
}

/** Copies to both receivers in parallel, and starts a container on each. */
async function measureSsh(testbed: Testbed, image: string): Promise<number> {
  const ssh = "ssh -F none -i key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null";
  const remoteCommand = `docker load && docker run -d --name copied ${image}`;
  const seconds = await measureSeconds(testbed, () =>
    Promise.all(
      receivers.map((to) =>
        shell(
          testbed,
          1,
          `docker save ${image} | ${ssh} ${testbed.hosts.address(to)} '${remoteCommand}'`,
        ),
      ),
    ),
  );
  for (const number of receivers)
    await shell(testbed, number, `docker rm -f copied && docker rmi ${image}`);
  return seconds;
}

async function measureSkein(testbed: Testbed, image: string): Promise<number> {
  const { skein, directory, signal } = testbed;
  const web = {
    image,
    pull_policy: "never",
    "x-machines": receivers.map((number) => `m${number}`),
    deploy: { mode: "global" },
  };
  await writeFile(
    join(directory, "compose.yaml"),
    JSON.stringify({ name: "bench", services: { web } }),
  );
  const seconds = await measureSeconds(testbed, async () => {
    await shell(testbed, 1, `${skein} up --no-wait`);
    await until(testbed, "the image runs", async (api) => {
      const [service] = await api.call("listServices", { signal });
      return service?.running === receivers.length;
    });
  });
  await shell(testbed, 1, `${skein} down && ${skein} image prune && docker rmi ${image}`);
  return seconds;
}

/** Builds layers of random bytes, so that no round reuses those of another. */
async function buildImage(
  testbed: Testbed,
  image: string,
  layers: readonly number[],
): Promise<void> {
  const steps = layers.map(
    (size, index) => `RUN busybox head -c ${size}000000 /dev/urandom > /${index}`,
  );
  await writeFile(
    join(testbed.directory, "Dockerfile"),
    ["FROM skein-test/web:1", ...steps].join("\n"),
  );
  await shell(testbed, 1, `docker build --no-cache -t ${image} - < Dockerfile`);
}

async function startSsh(testbed: Testbed, sshd: string): Promise<void> {
  const key = join(testbed.directory, "key");
  await shell(testbed, 1, "ssh-keygen -t ed25519 -N '' -f key");
  const settings = `-f /dev/null -h ${key} -o AuthorizedKeysFile=${key}.pub -o StrictModes=no -o PasswordAuthentication=no -o ${sshdWithoutHome}`;
  for (const number of receivers)
    await shell(testbed, number, `mkdir -p /run/sshd && ${sshd} ${settings}`);
}

async function startCluster(testbed: Testbed): Promise<void> {
  const { hosts, skein, signal } = testbed;
  const ready = (count: number) =>
    until(testbed, `${count} nodes are ready`, async (api) => {
      const nodes = await api.call("listNodes", { signal });
      return nodes.filter(({ status }) => status === "ready").length === count;
    });
  hosts.startDaemon(1);
  await ready(1);
  const token = await shell(testbed, 1, `${skein} token create`);
  for (const number of receivers)
    hosts.startDaemon(number, "--join", hosts.address(1), "--token", token);
  await ready(3);
}

async function measureSeconds(testbed: Testbed, work: () => Promise<unknown>): Promise<number> {
  // Flush first, so that neither side pays for earlier writes.
  await shell(testbed, 1, "sync -f .");
  const from = performance.now();
  await work();
  return (performance.now() - from) / 1_000;
}

async function until(
  { hosts, signal }: Testbed,
  what: string,
  test: (api: ApiClient) => Promise<boolean>,
): Promise<void> {
  const api = createApiClient(socketTransport(hosts.pathOf(1, "/run/skein/skein.sock")));
  const deadline = performance.now() + timeoutMs;
  while (!(await test(api).catch(() => false))) {
    if (performance.now() > deadline)
      throw new UnableToRun(
        `Timed out waiting until ${what}.\n${hosts.daemonLog(2).slice(-2_000)}`,
      );
    await sleep(100, undefined, { signal });
  }
}

async function shell(
  { hosts, directory, signal }: Testbed,
  number: number,
  line: string,
): Promise<string> {
  signal.throwIfAborted();
  const { status, stdout, stderr } = await hosts.execAsync(number, [
    "sh",
    "-c",
    `cd "$0" && ${line}`,
    directory,
  ]);
  if (status !== 0) throw new UnableToRun(`On host ${number}, ${line}: ${stderr}`);
  return stdout.trim();
}
