// The `gitops` benchmark: the delay of a push, and the cost of sources that do not change.

import { createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { Remote } from "../../src/automation/gitops/render/rendered.ts";
import { type GitServer, startGitServer } from "../../test/automation/gitops/git-server.ts";
import { DemoNode } from "../demo/cluster.ts";
import { buildPackage } from "../package.ts";
import { UnableToRun } from "./errors.ts";
import { until } from "./idle.ts";
import { limitCase } from "./limit-case.ts";
import { cpuSeconds, findPrograms } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

type Testbed = BenchOptions & {
  readonly node: DemoNode;
  readonly client: ReturnType<typeof createApiClient>;
  readonly server: GitServer;
};

const sourceCount = 50;
const settleMs = 20_000;
const webhookSecret = "a-secret-for-the-benchmark";
const loads = {
  webhook: measureWebhook,
  https: (testbed: Testbed) => measureIdle(testbed, "https"),
  ssh: (testbed: Testbed) => measureIdle(testbed, "ssh"),
};

export const gitopsBench: Bench = {
  name: "gitops",
  summary: "Git sources: from webhook to rollout, and the CPU of polling 50 repositories",
  loads: Object.keys(loads),
  // One round covers the default interval between two polls.
  defaults: { rounds: 3, seconds: 45 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  findPrograms([
    { program: "git", package: "git" },
    { program: "openssl", package: "openssl" },
    { program: "sshd", package: "openssh-server" },
  ]);
  await using stack = new AsyncDisposableStack();
  const { path: directory } = stack.use(await mkdtempDisposable(join(tmpdir(), "skein-gitops-")));
  const server = stack.use(await startGitServer());
  const program = ["/usr/bin/env", "-u", "NODE_EXTRA_CA_CERTS", await buildPackage(directory)];
  const flags = ["--timing=lan"];
  const node = new DemoNode({
    name: "n1",
    address: "127.0.187.1",
    directory,
    runtime: "process",
    flags,
    program,
  });
  stack.defer(() => node.remove());
  await node.start(undefined);
  const testbed = {
    ...options,
    node,
    server,
    client: createApiClient(socketTransport(node.socketPath)),
  };
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(loads)) {
    if (!options.loads.includes(name)) continue;
    cases.push(await measure(testbed));
    options.log(`${name}: ${describeLoad()}`);
  }
  return cases;
}

/** Ends when the new revision is committed, which starts its rollout. */
async function measureWebhook(testbed: Testbed): Promise<Case> {
  const { node, client, rounds, signal } = testbed;
  const repository = await addSource(testbed, "pushed", "https");
  const url = `https://${node.address}:7946/v1/sources/pushed/webhook`;
  const signature = createHmac("sha256", webhookSecret).update("{}").digest("hex");
  const headers = { "x-hub-signature-256": `sha256=${signature}` };
  const samples: number[] = [];
  for (let revision = 2; revision < 2 + rounds; revision += 1) {
    await repository.commit(project(revision));
    await sleep(3_000, undefined, { signal });
    const startMs = performance.now();
    const outgoing = request(url, { method: "POST", headers, rejectUnauthorized: false, signal });
    const [response] = await once(outgoing.end("{}"), "response");
    response.resume();
    const query = { namespace: "pushed" };
    const limited = { signal: AbortSignal.any([signal, AbortSignal.timeout(60_000)]) };
    while ((await client.call("listServices", { query, ...limited }))[0]?.revision !== revision)
      await sleep(20, undefined, limited);
    samples.push(performance.now() - startMs);
  }
  await removeSources(testbed);
  return limitCase("webhook to rollout", samples, { unit: "ms", limit: 3_000 });
}

/** Compares with the same services once their sources are removed. Includes `git` and `ssh`. */
async function measureIdle(testbed: Testbed, protocol: "https" | "ssh"): Promise<Case> {
  const { node, rounds, seconds, signal } = testbed;
  const used = () => cpuSeconds(node.pid ?? 0, { withChildren: true });
  const sample = async (count: number) => {
    await sleep(settleMs, undefined, { signal });
    return await Array.fromAsync({ length: count }, async () => {
      const before = used();
      await sleep(seconds * 1_000, undefined, { signal });
      return (100 * (used() - before)) / seconds;
    });
  };
  for (let index = 0; index < sourceCount; index += 1)
    await addSource(testbed, `${protocol}${index}`, protocol);
  const polling = await sample(rounds);
  await removeSources(testbed);
  const [baseline = 0] = await sample(1);
  const added = polling.map((percent) => Math.max(percent - baseline, 0.01));
  return limitCase(`${sourceCount} repositories, ${protocol}`, added, {
    unit: "% of a core",
    limit: 1,
  });
}

async function addSource(
  { server, client, signal }: Testbed,
  namespace: string,
  protocol: "https" | "ssh",
) {
  const repository = await server.createRepository(namespace);
  await repository.commit(project(1));
  const { url, caCertificate, knownHosts, ...login }: Remote = repository[protocol];
  const body = {
    settings: { url, caCertificate, knownHosts },
    credentials: { ...login, webhookSecret },
  };
  await client.call("putSource", { params: { namespace }, body, signal });
  await until(`${namespace} is synced`, signal, async () => {
    const { synced, error } = await client.call("getSource", { params: { namespace }, signal });
    if (error) throw new UnableToRun(error.message);
    return synced !== null;
  });
  return repository;
}

async function removeSources({ client, signal }: Testbed): Promise<void> {
  for (const { namespace } of await client.call("listSources", { signal }))
    await client.call("removeSource", { params: { namespace }, signal });
}

function project(revision: number) {
  const web = {
    image: "web",
    pull_policy: "never",
    environment: { REVISION: revision },
    deploy: { replicas: 0 },
  };
  return { "compose.yaml": JSON.stringify({ services: { web } }) };
}
