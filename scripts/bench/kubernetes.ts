// The `kubernetes` benchmark: one Skein node beside a real control plane, both driven by kubectl.

import { execFile } from "node:child_process";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { testImage } from "../../test/agent/runtime/docker-fixture.ts";
import { DemoNode } from "../demo/cluster.ts";
import { ReferenceServer } from "../kubernetes/reference-server.ts";
import { requireKubeTool } from "../kubernetes/tools.ts";
import { buildPackage } from "../package.ts";
import { useHostEngine } from "./host-engine.ts";
import { readUsage, until } from "./idle.ts";
import { cpuSeconds, residentMib } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad, toCase } from "./report.ts";

type Side = {
  kubectl(words: string, objects?: readonly object[]): Promise<string>;
  usage(): { readonly cpuSeconds: number; readonly mib: number };
};
type Sides = Readonly<Record<"ours" | "peer", Side>>;

const settleMs = 120_000;
const podCount = 1_000;
const comparison = { better: "less", peerName: "Kubernetes" } as const;
const loads = { idle: measureIdle, apply: measureApply, list: measureList };

export const kubernetesBench: Bench = {
  name: "kubernetes",
  summary: "the Kubernetes API, against kube-apiserver, etcd, controller-manager and scheduler",
  loads: Object.keys(loads),
  defaults: { rounds: 5, seconds: 20 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  await using stack = new AsyncDisposableStack();
  await useHostEngine(stack, options.signal);
  const { path: directory } = stack.use(await mkdtempDisposable(join(tmpdir(), "skein-kube-")));
  const reference = stack.use(await ReferenceServer.start({ withControllers: true }));
  const program = ["/usr/bin/env", "-u", "NODE_EXTRA_CA_CERTS", await buildPackage(directory)];
  const flags = ["--timing=lan"];
  const node = new DemoNode({
    name: "n1",
    address: "127.0.233.1",
    directory,
    runtime: "docker",
    flags,
    program,
  });
  stack.defer(() => node.remove());
  await node.start(undefined);
  const kubeconfig = join(directory, "kubeconfig");
  await writeFile(kubeconfig, (await node.skein("kubeconfig")).stdout);

  const client =
    (file: string): Side["kubectl"] =>
    async (words, items) => {
      const args = [`--kubeconfig=${file}`, `--cache-dir=${directory}/cache`, ...words.split(" ")];
      const running = promisify(execFile)(requireKubeTool("kubectl"), args, {
        signal: options.signal,
        maxBuffer: 2 ** 28,
      });
      running.child.stdin?.end(items && JSON.stringify({ apiVersion: "v1", kind: "List", items }));
      return (await running).stdout;
    };
  const total = (read: (pid: number) => number) =>
    reference.processes.values().reduce((sum, { pid = 0 }) => sum + read(pid), 0);
  const sides: Sides = {
    ours: {
      kubectl: client(kubeconfig),
      usage: () => {
        const { daemon, proxy, daemonMib, proxyMib } = readUsage(node);
        return { cpuSeconds: daemon + proxy, mib: daemonMib + proxyMib };
      },
    },
    peer: {
      kubectl: client(reference.kubeconfig),
      usage: () => ({ cpuSeconds: total(cpuSeconds), mib: total(residentMib) }),
    },
  };
  // This loads Skein's Kubernetes code, and fills kubectl's caches.
  for (const { kubectl } of Object.values(sides))
    await kubectl("apply -f -", application("first", 0));
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(loads))
    if (options.loads.includes(name)) cases.push(...(await measure(sides, options)));
  return cases;
}

async function measureIdle(
  sides: Sides,
  { rounds, seconds, signal, log }: BenchOptions,
): Promise<Case[]> {
  const sample = async ({ usage }: Side) => {
    await sleep(settleMs, undefined, { signal });
    const [percent, mib]: [number[], number[]] = [[], []];
    for (let round = 0; round < rounds; round += 1) {
      const before = usage();
      await sleep(seconds * 1_000, undefined, { signal });
      percent.push((100 * (usage().cpuSeconds - before.cpuSeconds)) / seconds);
      mib.push(usage().mib);
    }
    return { percent, mib };
  };
  const [ours, peer] = await Promise.all([sample(sides.ours), sample(sides.peer)]);
  log(`idle: ${describeLoad()}`);
  return [
    toCase({
      ...comparison,
      name: "idle memory",
      unit: "MiB",
      ours: ours.mib,
      peer: peer.mib,
      bar: 2,
    }),
    toCase({
      ...comparison,
      name: "idle CPU",
      unit: "% of a core",
      ours: ours.percent,
      peer: peer.percent,
      bar: 2,
    }),
  ];
}

async function measureApply(sides: Sides, options: BenchOptions): Promise<Case[]> {
  const objects = (prefix: string) =>
    Array.from({ length: 25 }, (_, i) => application(`${prefix}-${i}`, 0)).flat();
  return [
    await time("apply 100 objects", sides, options, ({ kubectl }, round) =>
      kubectl("apply -f -", objects(`client-${round}`)),
    ),
    await time("apply 100 objects, server-side", sides, options, ({ kubectl }, round) =>
      kubectl("apply --server-side -f -", objects(`server-${round}`)),
    ),
  ];
}

/** The pods stay pending on both sides, since the reference has no nodes. */
async function measureList(sides: Sides, options: BenchOptions): Promise<Case[]> {
  for (const { kubectl } of Object.values(sides)) {
    await kubectl("apply -f -", application("many", podCount));
    await until(`${podCount} pods are pending`, options.signal, async () => {
      const pods = await kubectl("get --raw /api/v1/pods");
      return pods.match(/"Unschedulable"/g)?.length === podCount;
    });
  }
  return [
    await time("list 1,000 pods as a table", sides, options, ({ kubectl }) => kubectl("get pods")),
    await time("list 1,000 pods as JSON", sides, options, ({ kubectl }) =>
      kubectl("get --raw /api/v1/pods"),
    ),
  ];
}

async function time(
  name: string,
  sides: Sides,
  { rounds, log }: BenchOptions,
  work: (side: Side, round: number) => Promise<unknown>,
): Promise<Case> {
  const samples: Record<keyof Sides, number[]> = { ours: [], peer: [] };
  for (let round = 0; round < rounds; round += 1) {
    for (const side of ["ours", "peer"] as const) {
      // Controllers go on working after a write, and must not slow the other side.
      await sleep(3_000);
      const startMs = performance.now();
      await work(sides[side], round);
      samples[side].push(performance.now() - startMs);
    }
  }
  log(`${name}: ${describeLoad()}`);
  return toCase({ ...comparison, name, unit: "ms", ...samples, bar: 1 });
}

/** A ConfigMap, a Secret, a Service, and a Deployment that fits on no node. */
function application(name: string, replicas: number): readonly object[] {
  const [metadata, labels] = [{ name }, { app: name }];
  const envFrom = [{ configMapRef: metadata }, { secretRef: metadata }];
  const containers = [
    { name, image: testImage, imagePullPolicy: "Never", envFrom, ports: [{ containerPort: 80 }] },
  ];
  const template = { metadata: { labels }, spec: { nodeSelector: { disk: "none" }, containers } };
  return [
    { apiVersion: "v1", kind: "ConfigMap", metadata, data: { MODE: "test" } },
    { apiVersion: "v1", kind: "Secret", metadata, stringData: { KEY: name } },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata,
      spec: { selector: labels, ports: [{ port: 80 }] },
    },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata,
      spec: { replicas, selector: { matchLabels: labels }, template },
    },
  ];
}
