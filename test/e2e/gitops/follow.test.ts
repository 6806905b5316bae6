import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import https from "node:https";
import { join } from "node:path";
import t from "tap";
import { capture, DemoNode, request } from "../../../scripts/demo/cluster.ts";
import type { ServiceView, StatusView, TaskView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { maxRepositoryBytes } from "../../../src/automation/gitops/render/limits.ts";
import { assert } from "../../../src/lib/index.ts";
import { docker, testImage as image } from "../../agent/runtime/docker-fixture.ts";
import { type Files, startGitServer } from "../../automation/gitops/git-server.ts";
import { until } from "../../until.ts";
import { whyNoNode } from "../one-node.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

/** Three daemons with real Docker follow repositories on a real Git server. */

const skip = await whyNoNode();
const namespace = "gitops";
const secret = randomBytes(16).toString("hex");

const common = { image, init: true, stop_grace_period: "1s", command: ["sleep", "3600"] };
const deploy = { update_config: { monitor: "2s", failure_action: "rollback" } };
const web = {
  ...common,
  deploy,
  command: ["httpd", "-f", "-h", "/www"],
  ports: ["8188:80"],
  volumes: ["./www:/www:ro"],
};
const migrate = { ...common, command: ["true"], deploy: { mode: "replicated-job" } };

function compose(more: object = {}): Files {
  return {
    "deploy/compose.yaml": JSON.stringify({
      services: { web, migrate, ...more },
      volumes: { data: {} },
    }),
  };
}

const page = (text: string): Files => ({ "deploy/www/index.html": text });

async function sendWebhook({ address }: DemoNode, key = secret): Promise<number> {
  const headers = {
    "x-hub-signature-256": `sha256=${createHmac("sha256", key).update("{}").digest("hex")}`,
  };
  const url = `https://${address}:7946/v1/sources/${namespace}/webhook`;
  const outgoing = https.request(url, {
    method: "POST",
    headers,
    rejectUnauthorized: false,
    agent: false,
  });
  const [response] = await once(outgoing.end("{}"), "response");
  return response.resume().statusCode;
}

t.test("a namespace follows a Git repository", { skip, timeout: 600_000 }, async (t) => {
  const directory = clusterDirectory(t);
  await using server = await startGitServer("127.0.188.9");
  const repository = await server.createRepository("shop");
  const createNode = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.188.${n}`, directory, runtime: "docker" });
  const nodes = [createNode(1), createNode(2), createNode(3)] as const;
  let node = nodes[1];
  t.teardown(async () => {
    await node.skein("ns", "rm", namespace);
    await node.skein("volume", "prune", "-n", namespace, "--yes");
    await Promise.all(nodes.map((each) => each.remove()));
    const built = await docker("images", "-q", `${namespace}-built`);
    if (built !== "") await docker("rmi", "--force", ...new Set(built.split("\n")));
  });
  await startCluster(nodes);

  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout;
  };
  const source = () => node.get<SourceView>(`/v1/sources/${namespace}`);
  const untilSource = (what: string, test: (view: SourceView) => unknown) =>
    until(what, () => source().then((view) => Boolean(view && test(view))));
  const untilPhase = (phase: string) => untilSource(phase, (view) => view.phase === phase);
  const service = async (name: string) =>
    (await node.get<ServiceView[]>("/v1/services"))?.find((each) => each.name === name);
  const tasks = async () =>
    (await node.get<TaskView[]>("/v1/tasks"))?.flatMap(({ id, desired }) =>
      desired === "running" ? id : [],
    );
  const alerts = async () =>
    (await node.get<StatusView>("/v1/status"))?.attention?.map(({ reason }) => reason).join();
  const untilServed = async (text: string) => {
    await until(
      `${text} is served`,
      async () => (await request({ host: node.address, port: 8188 }).catch(String)) === text,
    );
    await untilSource("the rollout ends", ({ rollout }) => rollout.state === "complete");
  };
  /** Sends the webhook, and waits until the sync has succeeded or failed. */
  const notify = async () => {
    const commit = await repository.git("rev-parse", "HEAD");
    assert((await sendWebhook(node)) === 202, "the webhook is accepted");
    const from = performance.now();
    await untilSource(
      commit,
      (view) =>
        view.phase !== "syncing" && (view.attemptedCommit ?? view.synced?.commit) === commit,
    );
    t.comment(`sync ended ${Math.round(performance.now() - from)} ms after the webhook`);
    return await source();
  };
  const push = async (files: Files) => {
    await repository.commit(files);
    return await notify();
  };
  const file = (name: string) => join(server.root, name);
  writeFileSync(file("webhook"), secret);
  const login = ["--ca-file", file("ca.pem"), "-u", repository.https.username];
  const { url } = repository.https;
  const first = await repository.commit({ ...compose(), ...page("one") });

  await t.test("one command checks access, and deploys", async (t) => {
    const refused = await node.skein(
      "source",
      "add",
      namespace,
      url,
      ...login,
      "--password-file",
      file("webhook"),
    );
    t.match(refused, { status: 2, stderr: /authentication failed/ });
    t.equal(await source(), undefined);
    const added = await skein(
      "source",
      "add",
      namespace,
      url,
      ...login,
      "--password-file",
      file("password"),
      "--path",
      "deploy",
      "--interval",
      "1s",
    );
    t.match(added, "create service/web");
    t.equal(await request({ host: node.address, port: 8188 }), "one");
    const outputs = [
      await skein("source", "ls"),
      await skein("source", "status", namespace),
      await skein("status"),
      await skein("history", "web"),
      await skein("events", "--reason", "Synced"),
      await skein("audit"),
    ];
    const scrapes = nodes.map(({ socketPath }) =>
      capture("curl", ["-s", "--unix-socket", socketPath, "http://localhost/metrics"]),
    );
    t.match(
      (await Promise.all(scrapes)).map(({ stdout }) => stdout).join(),
      `skein_source_phase{namespace="${namespace}",phase="synced"} 1`,
    );
    for (const output of outputs) t.match(output, first.slice(0, 7));
    t.notMatch(outputs.join(), repository.https.password);
    t.match(await skein("source", "key", namespace), /^age1\w+\n$/);
  });

  await t.test("a push, a revert and a force-push are deployed, by poll or webhook", async (t) => {
    await repository.commit(page("two"));
    await untilServed("two");
    await skein(
      "source",
      "set",
      namespace,
      "--interval",
      "1h",
      "--webhook-secret-file",
      file("webhook"),
    );
    await repository.git("revert", "--no-edit", "HEAD");
    t.equal(await sendWebhook(node, "wrong"), 401);
    await notify();
    await untilServed("one");
    await repository.git("reset", "--hard", first);
    await push(page("three"));
    await untilServed("three");
  });

  await t.test("a commit elsewhere restarts nothing and reruns no job", async (t) => {
    const before = await tasks();
    t.equal((await push({ "README.md": "Shop", "deploy/notes.txt": "Notes" }))?.phase, "synced");
    t.strictSame(await tasks(), before);
    t.equal((await service("migrate"))?.job?.runs.length, 1);
  });

  await t.test("a failed fetch, or an empty or broken render, removes nothing", async (t) => {
    const before = await tasks();
    server.faults.respond = (_, response) => response.writeHead(500).end();
    t.match(await node.skein("source", "sync", namespace), { status: 1, stderr: /Cannot fetch/ });
    server.faults.respond = undefined;
    for (const content of ["services: {}", "services: [", null])
      t.equal((await push({ "deploy/compose.yaml": content }))?.phase, "failed");
    t.match(await alerts(), "sync_failed");
    t.equal((await push(compose()))?.phase, "synced");
    t.strictSame(await tasks(), before);
  });

  await t.test("drift is reported, and corrected on request or by setting", async (t) => {
    await skein("scale", "web=2", "-d");
    t.match(await alerts(), "source_drifted");
    t.match(await node.skein("source", "diff", namespace, "--exit-code"), {
      status: 10,
      stdout: /update service\/web/,
    });
    await skein("source", "sync", namespace);
    t.equal((await service("web"))?.desired, 1);
    await skein("source", "set", namespace, "--self-heal");
    await skein("scale", "web=2", "-d");
    await untilSource("drift is healed", ({ history }) => history[0]?.trigger === "drift");
    t.equal((await service("web"))?.desired, 1);
  });

  await t.test(
    "a commit that was rolled back is not retried, even under a later one",
    async (t) => {
      await push(compose({ web: { ...web, command: ["false"] } }));
      await untilPhase("rolled_back");
      const before = await service("web");
      t.equal((await push({ "README.md": "Our shop" }))?.phase, "rolled_back");
      t.equal((await service("web"))?.revision, before?.revision);
      t.match(await alerts(), "update_rolled_back");
      t.equal((await push(compose()))?.phase, "synced");
    },
  );

  await t.test(
    "a sync does not fight the autoscaler or a deletion, and prunes no volume",
    async (t) => {
      const idle = {
        ...web,
        ports: ["8189:80"],
        "x-autoscale": { min: 0, max: 2, concurrency: 5, idle: "10s" },
      };
      const db = { ...common, volumes: ["data:/data"] };
      await push(compose({ idle, db, extra: common }));
      await until("it scales to zero", async () => (await service("idle"))?.desired === 0);
      await skein("rm", "extra", "--yes");
      await push(compose({ idle, extra: common }));
      await untilSource("pruning", ({ phase, pruning }) => phase !== "syncing" && !pruning?.length);
      const pruned = await source();
      t.strictSame(pruned?.history[0]?.changes, ["prune service/db"]);
      t.strictSame(pruned?.drift, [{ resource: "service/extra", kind: "missing" }]);
      t.equal((await service("idle"))?.desired, 0);
      t.match(await skein("volume", "ls"), `${namespace}_data`);
    },
  );

  await t.test("a deploy token may sync its own source, but not change it", async (t) => {
    writeFileSync(
      file("token"),
      await skein("token", "create", "--role", "deploy", "--namespace", namespace),
    );
    const remote = ["--host", node.address, "--token-file", file("token")];
    await skein("source", "sync", namespace, ...remote);
    t.ok(await service("extra"), "a request restores what was deleted");
    t.equal((await node.skein("source", "set", namespace, "--branch", "x", ...remote)).status, 8);
    t.equal((await node.skein("source", "suspend", "other", ...remote)).status, 8);
  });

  await t.test("a suspended source applies nothing until it is resumed", async (t) => {
    await skein("source", "suspend", namespace);
    await repository.commit({ ...compose(), ...page("four") });
    await sendWebhook(node);
    t.match(await node.skein("source", "sync", namespace), { status: 7, stderr: /is suspended/ });
    t.match(await skein("source", "diff", namespace), "update service/web");
    await skein("source", "resume", namespace);
    await untilServed("four");
  });

  await t.test("the next leader finishes a sync whose leader was killed", async (t) => {
    await skein("source", "set", namespace, "--allow-builds");
    const status = await node.get<StatusView>("/v1/status");
    const leader = nodes.find(({ name }) => name === status?.leader);
    node = leader === nodes[1] ? nodes[2] : nodes[1];
    const commit = await repository.commit({
      ...compose({ built: { ...common, image: undefined, build: "app" } }),
      ...page("five"),
      "deploy/app/Dockerfile": `FROM ${image}\nRUN sleep 2 # ${first}\n`,
    });
    await sendWebhook(node);
    await untilSource("the sync begins", ({ attemptedCommit }) => attemptedCommit === commit);
    await leader?.stop("SIGKILL");
    t.equal((await source())?.phase, "syncing");
    await untilSource("the sync ends", ({ phase }) => phase !== "syncing");
    await leader?.start(undefined);
    t.has(await source(), { error: null, synced: { commit } });
    await untilServed("five");
    t.equal((await service("built"))?.revision, 1);
  });

  await t.test("a repository above the size limit is refused, here a tag over SSH", async (t) => {
    const large = await server.createRepository("large");
    await large.commit({ zeros: new Uint8Array(maxRepositoryBytes + 1) });
    await large.git("tag", "--annotate", "--message", "v1", "v1");
    const keys = ["--ssh-key", file("ssh_key"), "--known-hosts", file("known_hosts")];
    const result = await node.skein(
      "source",
      "add",
      "large",
      large.ssh.url,
      "--tag",
      "v1",
      ...keys,
    );
    t.match(result, { status: 1, stderr: /exceeds the limit of 100 MiB/ });
    t.match(await node.skein("ns", "rm", "large"), { status: 0, stderr: /no longer follows/ });
    t.notMatch(await skein("source", "ls"), "large", "a source goes with its namespace");
  });

  await t.test("removing a source leaves its services", async (t) => {
    await skein("source", "rm", namespace);
    t.equal(await sendWebhook(node), 401);
    t.ok(await service("web"));
  });
});
