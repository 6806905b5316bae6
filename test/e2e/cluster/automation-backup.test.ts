// Backs up a source, a policy, a receiver and the age key, and restores them into a new cluster.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { ServiceView, TaskView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { assert } from "../../../src/lib/index.ts";
import { startGitServer } from "../../automation/gitops/git-server.ts";
import { startWebhook } from "../../features/notifications/servers.ts";
import { until } from "../../until.ts";
import { followRepository } from "../gitops/followed-repository.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

t.setTimeout(300_000);

const hookPath = "/path-that-is-a-credential";
const compose = JSON.stringify({
  services: {
    web: {
      image: "/usr/bin/env",
      command: ["sleep", "3600"],
      environment: { SETTINGS: "/settings" },
      configs: ["settings"],
      deploy: { update_config: { monitor: "1s" } },
    },
  },
  configs: { settings: { file: "settings.txt" } },
});

async function run(node: DemoNode, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await node.skein(...args);
  assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
  return stdout + stderr;
}

t.test("a backup restores sources, policies and receivers", { timeout: 280_000 }, async (t) => {
  const directory = clusterDirectory(t);
  await using server = await startGitServer();
  const webhook = await startWebhook(t);
  const createNode = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.243.${n}`, directory, runtime: "process" });
  const [old, fresh] = [createNode(1), createNode(2)];
  await Promise.all([startCluster([old]), startCluster([fresh])]);
  const path = (name: string) => join(directory, name);
  writeFileSync(path("url"), webhook.url + hookPath);
  writeFileSync(path("phrase"), "a long passphrase for this backup");
  const passphrase = `--passphrase-file=${path("phrase")}`;

  const files = { "compose.yaml": compose, "settings.txt": "1" };
  await followRepository(old, server, "shop", files);
  await run(old, "notify", "add", "ops", `--url-file=${path("url")}`);
  t.match(await run(old, "policy", "set", "base", "--require-limits=cpu"), /shop\/web/);
  const ageKey = await run(old, "source", "key");
  const sealed = /leaves out(?=.*age key cluster)(?=.*receiver ops)(?=.*source shop)/;
  t.match(
    await run(old, "backup", path("plain.json"), "--no-secrets"),
    sealed,
    "names what it omits",
  );
  await run(old, "backup", path("full.json"), passphrase);
  await old.stop("SIGTERM");
  const saved = ["plain.json", "full.json"].map((name) => readFileSync(path(name), "utf8")).join();
  const password = readFileSync(join(server.root, "password"), "utf8").trim();
  for (const secret of [hookPath, password, "AGE-SECRET-KEY"])
    t.notOk(saved.includes(secret), `neither file contains ${secret}`);

  const source = () => fresh.get<SourceView>("/v1/sources/shop");
  t.match(await run(fresh, "restore", path("plain.json")), /\+ policy base/);
  t.match(await fresh.skein("restore", path("full.json")), {
    status: 2,
    stderr: "it is encrypted",
  });
  t.strictSame(await fresh.json("source", "ls"), []);

  await run(fresh, "restore", path("full.json"), passphrase);
  t.equal(await run(fresh, "source", "key"), ageKey);
  webhook.requests.length = 0;
  await run(fresh, "notify", "test", "ops");
  t.equal(webhook.requests[0]?.path, hookPath);
  t.equal((await source())?.phase, "suspended");

  const running = async () => ({
    revision: (await fresh.get<ServiceView>("/v1/services/shop/web"))?.revision,
    tasks: (await fresh.json<TaskView[]>("ps", "shop/web")).map(({ id }) => id),
  });
  const before = await running();
  t.equal(before.tasks.length, 1, "the service runs, although it violates the policy");
  // The policy would refuse a restart by the source, and so hide it.
  await run(fresh, "policy", "rm", "base");
  await run(fresh, "source", "resume", "shop");
  await until("the source is synced", async () => (await source())?.phase === "synced");
  t.strictSame(await running(), before, "resuming restarts nothing");
});
