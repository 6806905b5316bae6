import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture } from "../../../scripts/demo/cluster.ts";
import type { NodeView, StoredValueView, TaskView } from "../../../src/api/contract/index.ts";
import { canUseRunDirectory } from "../../../src/features/secrets/io/task-memory.ts";
import { secretFilesPath, sharedMemoryPath } from "../../../src/node/paths.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, whyNoNode } from "../one-node.ts";
import { containsSecret, findFilesWithSecret, logEntries } from "../secret-search.ts";

const [first, second] = ["first-password-4711", "second-password-0815"] as const;
const manifest = `name: kinds
x-idle: &idle
  image: ${testImage}
  command: [sleep, "600"]
  stop_signal: KILL
  deploy: {update_config: {monitor: 0s}}
services:
  web:
    <<: *idle
    user: "70:71"
    read_only: true
    environment: {STAGE: test}
    secrets: [{source: db, mode: 0400}]
    configs: [{source: show, target: /opt/bin/show, mode: 0550, uid: "5"}]
  worker:
    <<: *idle
    tmpfs: /run
    secrets: [db]
secrets:
  db: {file: ./password}
configs:
  show:
    template_driver: golang
    content: |
      #!/bin/sh
      echo {{.Service.Name}}.{{.Task.Slot}} {{env "STAGE"}} {{secret "db"}}
`;

const skip = await whyNoNode();

t.test("Configs and secrets on Docker", { skip, timeout: 240_000 }, async (t) => {
  const directory = shortDirectory(t);
  const write = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  await using one = await OneNode.start(directory, "127.0.131.1");
  const { node } = one;
  const nodeId = (await node.get<NodeView[]>("/v1/nodes"))?.[0]?.id ?? "";
  const memory = canUseRunDirectory() ? secretFilesPath(nodeId) : sharedMemoryPath(nodeId);
  let output = "";
  async function skein(...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await node.skein(...args);
    if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stderr}`);
    output += stdout + stderr;
    return stdout;
  }
  async function containerOf(name: string): Promise<string> {
    const tasks = await node.get<TaskView[]>(`/v1/tasks?namespace=kinds&service=${name}`);
    return tasks?.find(({ desired }) => desired === "running")?.containerId ?? "";
  }
  async function inside(name: string, line: string): Promise<string> {
    const run = await capture("docker", ["exec", await containerOf(name), "sh", "-c", line]);
    return (run.stdout + run.stderr).trim();
  }
  const file = write("compose.yaml", manifest);
  write("password", first);
  await skein("up", "-f", file);

  await t.test("a container has its variables and its files, read-only", async (t) => {
    const line = "echo $STAGE; /opt/bin/show; stat -c '%a %u:%g' /run/secrets/db /opt/bin/show";
    t.equal(await inside("web", line), `test\nkinds_web.1 test ${first}\n400 70:71\n550 5:71`);
    t.match(await inside("worker", "echo > /run/secrets/db"), "Read-only file system");
    t.match(await skein("up", "--no-wait", "-f", file), "no changes");
  });

  await t.test("secret set updates all users, and a rollback restores the old value", async (t) => {
    const text = await skein("secret", "set", "kinds_db", write("password", second));
    t.match(text, "~ kinds/web  secret /run/secrets/db kinds_db v1 -> kinds_db v2");
    t.equal(await inside("web", "/opt/bin/show"), `kinds_web.1 test ${second}`);
    t.equal(await inside("worker", "cat /run/secrets/db"), second);
    await skein("rollback", "worker");
    t.equal(await inside("worker", "cat /run/secrets/db"), first);
    await one.until(
      "old tasks have no files",
      30_000,
      async () => readdirSync(memory).length === 2,
    );
  });

  const backup = [
    join(directory, "backup"),
    "--passphrase-file",
    write("phrase", "a b c"),
  ] as const;
  await t.test("a secret is in memory, and nowhere else in the clear", async (t) => {
    t.equal(await inside("web", "stat -f -c %T /run/secrets/db /opt/bin/show"), "tmpfs\ntmpfs");
    await skein("backup", ...backup);
    t.match(await skein("export"), "external: true");
    const log = Buffer.concat(await logEntries(t, node.dataDirectory));
    t.ok(log.includes("kinds_db"));
    for (const path of ["values", "events", "services/kinds/web/history?values=true"]) {
      const response = JSON.stringify(await node.get(`/v1/${path}`));
      t.match(response, "kinds_db", path);
      output += response;
    }
    output += (await capture("docker", ["inspect", await containerOf("web")])).stdout;
    for (const path of [backup[0], `${node.dataDirectory}.log`])
      output += readFileSync(path, "utf8");
    for (const secret of [first, second]) {
      t.notOk(containsSecret(output, secret));
      t.notOk(containsSecret(log, secret));
      t.strictSame(findFilesWithSecret(node.dataDirectory, secret), []);
      t.ok(findFilesWithSecret(memory, secret).length > 0, "the same search finds it in memory");
    }
  });

  await t.test("a shared secret can be removed only when unused", async (t) => {
    const refused = await node.skein("secret", "rm", "kinds_db");
    t.match(refused.stderr, "is in use by kinds/web, kinds/worker");
    await skein("down", "-n", "kinds");
    await one.until("the files are gone", 30_000, async () => !existsSync(memory));
    await skein("secret", "rm", "kinds_db");
    t.strictSame(await node.get<StoredValueView[]>("/v1/values"), []);
  });

  await t.test("a backup brings each service back with the version that it had", async (t) => {
    t.match(
      (await node.skein("restore", backup[0])).stderr,
      "it is encrypted. Give its passphrase",
    );
    const wrong = await node.skein("restore", ...backup.with(2, file));
    t.match(wrong.stderr, "Wrong passphrase");
    await skein("restore", ...backup);
    t.equal(await inside("web", "/opt/bin/show"), `kinds_web.1 test ${second}`);
    t.equal(await inside("worker", "cat /run/secrets/db"), first);
  });
});
