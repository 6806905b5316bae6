// The `leases` benchmark: what the leader elections of pods cost the Raft leader of three nodes.

import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { type ClusterTestbed, findProcessOn, runOn, startCluster } from "./cluster-testbed.ts";
import { UnableToRun } from "./errors.ts";
import { until } from "./idle.ts";
import { cpuSeconds } from "./processes.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
  median,
} from "./report.ts";

const leader = 1;
const periodMs = 2_000;
const warmUpMs = 60_000;
const maxCpuPercent = 10;

/** How many of the 50 Leases are held on each node. */
const loads = { spread: [17, 17, 16], "on-leader": [50] };

const manifest = `
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: edit }
roleRef: { kind: ClusterRole, name: edit }
subjects: [{ kind: ServiceAccount, name: default }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: holder }
spec:
  selector: { matchLabels: { app: holder } }
  template:
    metadata: { labels: { app: holder } }
    spec:
      containers: [{ name: holder, image: "skein-test/web:1", imagePullPolicy: Never }]
`;

export const leasesBench: Bench = {
  name: "leases",
  summary: "the leader's CPU while pods renew 50 Leases every 2 s",
  loads: Object.keys(loads),
  defaults: { rounds: 5, seconds: 20 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-leases-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  await using hosts = await TestHosts.start(3, { skein });
  const load = join(import.meta.dirname, "leases-client.ts");
  const testbed = { ...options, hosts, directory, skein, load };
  await startCluster(testbed, [[], [], []]);
  await until("m1 leads three voters", options.signal, () => isLeadingAll(hosts));
  const file = join(directory, "holders.yaml");
  await writeFile(file, manifest);
  await runOn(testbed, leader, skein, "up", "-n", "default", "-f", file);
  const cases: Case[] = [];
  for (const [name, counts] of Object.entries(loads))
    if (options.loads.includes(name)) cases.push(...(await measure(testbed, name, counts)));
  // A daemon writes its CPU profile only if it exits by itself.
  await hosts.signalDaemon(leader, "SIGTERM");
  return cases;
}

async function isLeadingAll(hosts: TestHosts): Promise<boolean> {
  const nodes = await hosts.skeinJson<{ name: string; role: string }[]>(leader, "node", "ls");
  return (
    nodes.filter(({ name, role }) => role === (name === `m${leader}` ? "leader" : "voter"))
      .length === 3
  );
}

async function measure(
  testbed: ClusterTestbed,
  name: string,
  counts: readonly number[],
): Promise<Case[]> {
  const { hosts, rounds, seconds, signal, log } = testbed;
  const pids = [hosts.daemonPid(leader), await findProcessOn(testbed, leader, "proxy")];
  const readCpuSeconds = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  let durationsMs: number[] = [];
  using clients = new DisposableStack();
  for (const [i, count] of counts.entries()) {
    const client = await startClient(testbed, i + 1, count);
    clients.defer(() => client.stdin.end());
    createInterface(client.stdout).on("line", (line) => durationsMs.push(Number(line)));
    createInterface(client.stderr).on("line", log);
  }
  await sleep(warmUpMs, undefined, { signal });
  const expected = (counts.reduce((sum, count) => sum + count) * seconds * 1_000) / periodMs;
  const percents: number[] = [];
  const mediansMs: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    durationsMs = [];
    const before = readCpuSeconds();
    await sleep(seconds * 1_000, undefined, { signal });
    percents.push((100 * (readCpuSeconds() - before)) / seconds);
    mediansMs.push(median(durationsMs));
    if (durationsMs.length < 0.9 * expected)
      throw new UnableToRun(`Only ${durationsMs.length} of ${expected} renewals succeeded.`);
  }
  if (!(await isLeadingAll(hosts))) throw new UnableToRun("The leader changed during the run.");
  log(`${name}: ${describeLoad()}`);
  return [
    compareWithLimit(`${name}: leader's CPU`, "% of a core", percents, maxCpuPercent),
    compareWithLimit(`${name}: one renewal`, "ms", mediansMs),
  ];
}

/** The image has no client, so this one runs in the pod's network, with the pod's token. */
async function startClient(testbed: ClusterTestbed, host: number, count: number) {
  const docker = (...args: string[]) => runOn(testbed, host, "docker", ...args);
  const container = await docker("ps", "-q", "-f", "label=skein.container=holder");
  const pid = await docker("inspect", "-f", "{{.State.Pid}}", container);
  const address = await docker("exec", container, "sh", "-c", "echo $KUBERNETES_SERVICE_HOST");
  const account = `/proc/${pid}/root/var/run/secrets/kubernetes.io/serviceaccount`;
  const client = [process.execPath, testbed.load, address, account, `${count}`, `${periodMs}`];
  return testbed.hosts.open(host, ["nsenter", "-n", "-t", pid, ...client]);
}
