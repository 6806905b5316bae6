// Syncs a Compose project with a build, secrets and a registry, on three daemons with real Docker.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import {
  buildBareImage,
  docker,
  startRegistry,
  testImage,
  whyNoRegistry,
} from "../../agent/runtime/docker-fixture.ts";
import { startGitServer } from "../../automation/gitops/git-server.ts";
import { until } from "../../until.ts";
import { shortTimeouts, whyNoNode } from "../one-node.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";
import { followRepository } from "./followed-repository.ts";

const skip = (await whyNoNode()) || whyNoRegistry();

t.test("a source syncs a Compose project", { skip, timeout: 600_000 }, async (t) => {
  const directory = clusterDirectory(t);
  await using server = await startGitServer();
  await using registry = await startRegistry();
  const tagged = `127.0.0.1:${registry.port}/worker:latest`;
  const moveTag = async (image: string) => {
    await docker("tag", image, tagged);
    await docker("push", tagged);
    await docker("rmi", tagged);
  };
  await moveTag(testImage);
  const createNode = (n: number) =>
    new DemoNode({
      name: `n${n}`,
      address: `127.0.213.${n}`,
      directory,
      runtime: "docker",
      flags: ["--timing=lan"],
    });
  const nodes = [createNode(1), createNode(2), createNode(3)] as const;
  const [leader, node] = nodes;
  t.teardown(async () => {
    await node.skein("ns", "rm", "synced");
    await node.skein("volume", "prune", "-n", "synced", "--yes");
    await Promise.all(nodes.map((each) => each.remove()));
  });
  await startCluster(nodes);
  const setSecret = async (name: string, value: string) => {
    writeFileSync(join(directory, "value"), value);
    await node.skein("secret", "set", name, join(directory, "value"));
  };
  await setSecret("synced_token", "one");

  const common = { ...shortTimeouts, init: true, command: ["sleep", "3600"], "x-machines": ["n2"] };
  const job = { ...common, image: tagged, command: ["true"], deploy: { mode: "replicated-job" } };
  const services: Record<string, object | undefined> = {
    web: { ...common, build: "app", secrets: ["db", "token"], volumes: ["./www:/www:ro"] },
    worker: { ...common, image: tagged, pull_policy: "always" },
    store: { ...common, image: tagged, volumes: ["data:/data"] },
    migrate: job,
    report: { ...job, "x-schedule": { cron: "0 0 29 2 *" } },
  };
  const secrets = { db: { file: "db.txt" }, token: { external: true, name: "synced_token" } };
  const compose = (changes: typeof services = {}) => {
    for (const [name, change] of Object.entries(changes))
      services[name] = change && { ...services[name], ...change };
    return { "compose.yaml": JSON.stringify({ services, secrets, volumes: { data: {} } }) };
  };
  const { skein, push, service, drift, versions, ...app } = await followRepository(
    node,
    server,
    "synced",
    {
      // Every build gives another image.
      ...compose({ web: { build: { context: "app", no_cache: true, network: "none" } } }),
      "app/Dockerfile": `FROM ${testImage}\nCOPY version /\nRUN cat /proc/sys/kernel/random/uuid > /id`,
      "app/version": "v1 ",
      "www/page": "page1 ",
      "db.txt": "first-password",
    },
  );
  const read = async () => {
    await app.untilRolledOut();
    return await skein("exec", "synced/web", "cat", "/version", "/www/page", "/run/secrets/db");
  };

  await t.test("history and audit log name the commit", async (t) => {
    t.equal(await read(), "v1 page1 first-password");
    const commit = app.firstCommit.slice(0, 12);
    t.match(await skein("history", "synced/web"), `source@${commit}`);
    t.match(
      await skein("audit", "--by", "source"),
      new RegExp(`source synced@${commit}.*service/synced/web`),
    );
  });

  await t.test("what a deploy token may not do changes nothing", async (t) => {
    const before = [await versions(), await node.get("/v1/values")];
    t.match(
      await push({ ...compose({ worker: { privileged: true } }), "db.txt": "other" }),
      /privileged/,
    );
    t.strictSame([await versions(), await node.get("/v1/values")], before);
    t.equal(
      await push({ ...compose({ worker: { privileged: undefined } }), "db.txt": "first-password" }),
      "",
    );
  });

  await t.test("a diff shows a build and a secret, without values", async (t) => {
    await skein("source", "suspend", "synced");
    await app.repository.commit({
      ...compose({ web: { environment: { KEY: "hidden-password" } } }),
      "app/version": "v2 ",
      "db.txt": "second-password",
    });
    const diff = await skein("source", "diff", "synced");
    t.match(diff, /unbuilt/);
    t.match(diff, /synced_db/);
    t.notMatch(diff, /-password/);
    await skein("source", "resume", "synced");
    await until("the update", async () => (await service("web")).revision === 2);
    t.equal(await read(), "v2 page1 second-password");
  });

  await t.test("a new leader neither builds again nor follows a moved tag", async (t) => {
    await moveTag(await buildBareImage());
    const [before, web, worker] = [await versions(), await service("web"), await service("worker")];
    t.equal(
      (await node.get<NodeView[]>("/v1/nodes"))?.find(({ role }) => role === "leader")?.name,
      leader.name,
    );
    await leader.stop("SIGKILL");
    t.equal(await push({ "README.md": "text" }), "");
    t.strictSame(await versions(), before);
    t.equal(await push({ "www/page": "page2 " }), "update service/web");
    t.equal((await service("web")).image, web.image);
    await skein("scale", "synced/worker=2", "--detach");
    await until("self-healing", async () => (await service("worker")).desired === 1);
    t.equal((await service("worker")).image, worker.image);
    await moveTag(testImage);
  });

  await t.test(
    "a secret from the repository is restored, and an external one may rotate",
    async (t) => {
      await setSecret("synced_token", "two");
      t.strictSame(await drift(), []);
      const { revision } = await service("web");
      await setSecret("synced_db", "by hand");
      await until("self-healing", async () => (await service("web")).revision === revision + 2);
      t.equal(await read(), "v2 page2 second-password");
    },
  );

  await t.test("a stop, suspension, rollback and removal outlast a commit", async (t) => {
    await push({ "www/page": "page3 " });
    await app.untilRolledOut();
    await skein("rollback", "synced/web", "--detach");
    await skein("stop", "synced/worker");
    await skein("cron", "suspend", "synced/report");
    await skein("rm", "synced/migrate");
    const change = { environment: { A: "1" } };
    t.equal(
      await push(compose({ worker: change, report: change })),
      "update service/report, update service/worker",
    );
    t.strictSame((await drift()).sort(), ["missing service/migrate", "rolled_back service/web"]);
    await skein("source", "sync", "synced");
    t.strictSame(await drift(), []);
    t.equal(await read(), "v2 page3 second-password");
    t.ok((await service("worker")).spec.isStopped);
    t.ok((await service("report")).spec.schedule?.isSuspended);
  });

  await t.test("pruning keeps data, and the services of others", async (t) => {
    const file = join(directory, "manual.yaml");
    writeFileSync(
      file,
      JSON.stringify({ name: "synced", services: { manual: { ...common, image: tagged } } }),
    );
    await skein("up", "-f", file, "--no-wait");
    await skein("exec", "synced/store", "sh", "-c", "echo kept > /data/file");
    const { store } = services;
    t.equal(
      await push(compose({ store: undefined, renamed: store })),
      "create service/renamed, prune service/store",
    );
    t.equal(await push(compose({ renamed: undefined })), "prune service/renamed");
    await push(compose({ store }));
    await app.untilRolledOut();
    t.equal(await skein("exec", "synced/store", "cat", "/data/file"), "kept\n");
    t.equal((await service("manual")).name, "manual");
  });
});
