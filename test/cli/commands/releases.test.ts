// `history`, `rollback` and `promote` of a project, through the real API and scheduler.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { redactResponse } from "../../../src/api/server/rbac/redaction.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { promote } from "../../../src/cli/commands/deploy/promote.ts";
import { rollBack as rollBackService } from "../../../src/cli/commands/deploy/rollback.ts";
import { rollBackProject } from "../../../src/cli/commands/deploy/rollback-project.ts";
import { listReleases } from "../../../src/cli/commands/observe/releases.ts";
import { selectControllableServices } from "../../../src/cli/project/project-services.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { describeCommandForAudit } from "../../../src/features/audit/describe-command.ts";
import { releaseHandlers } from "../../../src/features/services/release-handlers.ts";
import { rolloutHandlers } from "../../../src/features/services/rollout-handlers.ts";
import { serviceHandlers } from "../../../src/features/services/service-handlers.ts";
import { nodeId, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { releasesOf } from "../../../src/model/state/releases/release.ts";
import { parseValid } from "../../compose/parse.ts";
import { createDeployGate } from "../../features/services/deploy-gate.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { quietSession } from "../views.ts";

const settleMs = 45_000;

async function start(t: Test) {
  const cluster = new FakeCluster(["n1"], {
    behaviourOf: (image, task) => {
      if (image.endsWith(":bad")) return "fails";
      return task.run === undefined ? "serves" : "completes";
    },
  });
  const self = nodeId("n1");
  const log = { leader: self, term: 1, commitIndex: 1, appliedIndex: 1, hasQuorum: true };
  const facts = (): ClusterFacts => ({
    self,
    version: "0.0.0",
    state: cluster.state,
    observations: cluster.observations,
    log: { ...log, voters: [self], learners: [] },
    pending: new Map(),
  });
  const audited: string[] = [];
  const submit = async (command: Command) => {
    const before = cluster.state;
    const { state: after, outcome } = apply(before, before.index + 1, command);
    cluster.state = after;
    const step = { before, after, command, outcome } as never;
    audited.push(...describeCommandForAudit(step).map(({ action }) => action));
    return outcome;
  };
  const deps = {
    facts,
    submit,
    change: submit,
    raft: { barrier: async () => cluster.state.index },
    clock: { ...systemClock, now: () => cluster.now },
    deployGate: createDeployGate(facts),
  };
  const directory = mkdtempSync(join(tmpdir(), "skein-releases-"));
  const socketPath = join(directory, "api.sock");
  const server = await startApiServer({
    handlers: {
      ...bindHandlers(serviceHandlers, deps as never),
      ...bindHandlers(rolloutHandlers, deps),
      ...bindHandlers(releaseHandlers, deps),
    },
    socketPath,
    logger: silentLogger,
    access: {
      checkToken: () => undefined,
      findGrant: () => ({ role: "admin" }),
      watch: () => () => undefined,
    },
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const client = createApiClient(socketTransport(socketPath));
  /** Runs a command in the project `shop`, lets the cluster act, and returns the output. */
  const run = async (command: (session: Session) => Promise<void>, more: Partial<Session> = {}) => {
    let output = "";
    const write = (text: string) => {
      output += text;
    };
    const project = { namespace: "shop", project: async () => "shop", now: () => cluster.now };
    await command(quietSession(client, { ...project, print: write, note: write, ...more }));
    cluster.run(settleMs);
    return output;
  };
  return {
    cluster,
    audited,
    deploy(namespace: string, services: string, ms = settleMs, orphans: readonly string[] = []) {
      const { services: specs } = parseValid(`name: ${namespace}\nservices: {${services}}`);
      const release = { commit: "0123456789abcdef" };
      const remove = orphans.map((name) => serviceKey(namespace, name));
      cluster.submit({
        kind: "put_services",
        specs,
        release,
        ...(remove.length > 0 && { remove }),
        nowMs: cluster.now,
      });
      cluster.run(ms);
    },
    rollBackAlone(name: string) {
      cluster.submit({ kind: "roll_back_service", service: serviceKey("shop", name), nowMs: 0 });
      cluster.run(settleMs);
    },
    imagesIn: (namespace: string) =>
      [...cluster.state.services.values()]
        .filter(({ spec }) => spec.namespace === namespace && !spec.isStopped)
        .map(({ spec }) => spec.template.image)
        .sort()
        .join(" "),
    history: (more?: Partial<Session>) => run((session) => listReleases(session, {}), more),
    run,
    rollBack: (options = {}, more?: Partial<Session>) =>
      run((session) => rollBackProject(session, { detach: true, ...options }), more),
    promote: (name?: string, options = {}, more?: Partial<Session>) =>
      run(
        (session) => promote(session, name, { to: "prod", yes: true, detach: true, ...options }),
        more,
      ),
  };
}

const image = (name: string, tag: string | number, more = "") =>
  `${name}: {image: "${name}:${tag}", ${more}}`;
const pair = (tag: string | number, other = tag) =>
  `${image("web", tag)}, ${image("worker", other)}`;
const awaitsJob = "depends_on: {migrate: {condition: service_completed_successfully}}";
const migrated = (tag: string | number, job = tag) =>
  `${image("migrate", job)}, ${image("web", tag, awaitsJob)}`;

t.test("history lists each release with its commit, changes and outcome", async (t) => {
  const { deploy, history, rollBack } = await start(t);
  await t.rejects(history(), { code: "not_found" });
  deploy("shop", pair(1));
  deploy("shop", `${pair(2)}, ${image("postgres", 16)}`);
  deploy("shop", `${pair("bad", 2)}, ${image("postgres", 17)}`);
  await rollBack({ to: "1" });
  const [, ...rows] = (await history()).trimEnd().split("\n");
  t.strictSame(
    rows.map((row) => row.split(/ {2,}/).toSpliced(1, 2).join(" | ")),
    [
      "4 | - | back to 1: postgres (stopped), web (image), worker (image) | succeeded",
      "3 | 0123456789ab | postgres (image), web (image) | rolled back: web failed, postgres is a database and stayed",
      "2 | 0123456789ab | postgres (new), web (image), worker (image) | succeeded",
      "1 | 0123456789ab | web (new), worker (new) | succeeded",
    ],
  );
  t.has(JSON.parse(await history({ output: "json" }))[1], { number: 3, isRestorable: false });
});

t.test("rollback previews and restores a project, and names what stays", async (t) => {
  const { deploy, rollBack, imagesIn, audited } = await start(t);
  for (const tag of [1, 2]) deploy("shop", `${migrated(tag)}, ${image("postgres", tag)}`);
  t.match(await rollBack({ dryRun: true }), /back to release 1\n.*\(dry run\)\n/s);
  t.equal(imagesIn("shop"), "migrate:2 postgres:2 web:2");
  const output = await rollBack();
  t.match(output, "~ shop/web  image web:2 -> web:1 (back to revision 1)\n");
  t.match(output, /database postgres stays .*: skein rollback shop\/postgres --to 1\n/);
  t.equal(imagesIn("shop"), "migrate:1 postgres:2 web:1");
  t.strictSame(audited, ["rollback", "rollback"]);
  await t.rejects(rollBack({ to: "v1" }), { code: "usage" });
  await t.rejects(rollBack({ to: "9" }), { code: "not_found" });
});

t.test("going back further skips the release that a rollback abandoned", async (t) => {
  const { deploy, rollBack } = await start(t);
  for (const tag of [1, 2, 3]) deploy("shop", image("web", tag));
  await rollBack();
  deploy("shop", image("web", "bad"));
  t.match(await rollBack(), /To go back further: skein rollback --to 1 /);
});

t.test("rollback changes nothing after an automatic one, and names the next steps", async (t) => {
  const { cluster, deploy, rollBack, audited } = await start(t);
  const pauses = "deploy: {update_config: {failure_action: pause}}";
  for (const tag of [1, 2, "bad"])
    deploy("shop", `${image("web", tag, pauses)}, ${image("worker", `v${tag}`)}`);
  t.match(
    await rollBack(),
    /^notice: release 3 of shop was already rolled back\. .*\n {2}web did not .* --to 2 -n shop\n {2}To go back further: .* --to 1 -n shop\n$/,
  );
  t.strictSame(audited, []);
  cluster.submit({
    kind: "roll_back_service",
    service: serviceKey("shop", "web"),
    nowMs: cluster.now,
  });
  t.notMatch(await rollBack({ dryRun: true }), "web did not go back");
});

t.test("rollback after a change of replicas restores them", async (t) => {
  const { deploy, rollBack, imagesIn } = await start(t);
  for (const web of [image("web", 1), image("web", 2), image("web", 2, "scale: 2")])
    deploy("shop", web);
  t.match(await rollBack(), /back to release 2\n~ shop\/web {2}replicas 2 -> 1/);
  t.equal(imagesIn("shop"), "web:2");
});

t.test("promote carries all images in one release, and names the other services", async (t) => {
  const { cluster, deploy, promote, imagesIn } = await start(t);
  const common = (tag: number) =>
    `${migrated(tag)}, ${image("worker", tag, "pre_start: [{}]")}, ${image("postgres", tag)}`;
  deploy("prod", `${common(1)}, ${image("backup", 1)}`);
  deploy("shop", `${common(2)}, ${image("mail", 1)}`);
  const output = await promote();
  t.match(output, "only part of shop, and not promoted: mail.");
  t.match(output, "only part of prod, and left unchanged: backup\n");
  t.match(output, "the database prod/postgres gets another image");
  t.equal(imagesIn("prod"), "backup:1 migrate:2 postgres:2 web:2 worker:2 worker:2");
  t.has(releasesOf(cluster.state, "prod").at(-1), {
    number: 2,
    promotedFrom: "shop",
    commit: "0123456789abcdef",
    outcome: "succeeded",
  });
  t.match(await promote(), "no changes\n");
  await t.rejects(promote(undefined, { to: "pord" }), { message: /no service in common/ });
});

t.test("a promotion whose migration fails starts no service", async (t) => {
  const { cluster, deploy, promote, imagesIn } = await start(t);
  deploy("prod", migrated(1));
  deploy("shop", migrated(2, "bad"));
  await t.rejects(promote(), { message: /migrate has failed in its release 1/ });
  await promote("web");
  t.has(releasesOf(cluster.state, "prod").at(-1), { outcome: "rolled_back" });
  t.equal(imagesIn("prod"), "migrate:1 web:1");
  t.notOk(cluster.tasks(serviceKey("prod", "web")).some(({ revision }) => revision > 1));
});

t.test("promote --all creates only the services that the others need", async (t) => {
  const { deploy, promote, imagesIn } = await start(t);
  deploy("prod", pair(1));
  const cached = `${image("worker", 2, "depends_on: [cache]")}, ${image("cache", 1)}`;
  deploy("shop", `${migrated(2)}, ${cached}, ${image("mail", 1)}`);
  t.match(await promote("web", { dryRun: true }), "not promoted: migrate.");
  await promote(undefined, { all: true });
  t.equal(imagesIn("prod"), "cache:1 migrate:2 web:2 worker:2");
});

t.test("promote gives the target's own hooks and jobs the image of their service", async (t) => {
  const { deploy, promote, imagesIn } = await start(t);
  const hooks = "pre_start: [{}, {image: tool}]";
  deploy("prod", `migrate: {image: "web:1"}, ${image("web", 1, `${hooks}, ${awaitsJob}`)}`);
  deploy("shop", image("web", 2));
  await promote("web");
  t.equal(imagesIn("prod"), "tool web:2 web:2 web:2");
});

t.test("promote refuses a source that is unfinished, mixed or has changed", async (t) => {
  const { deploy, promote, rollBackAlone, imagesIn } = await start(t);
  deploy("prod", pair(0));
  deploy("shop", pair(1));
  deploy("shop", pair(2), 0);
  await t.rejects(promote(), { code: "conflict", message: /release 2 has not finished/ });
  rollBackAlone("web");
  await t.rejects(promote(), {
    code: "conflict",
    message: /different releases \(exception: web\)/,
  });
  deploy("shop", pair(3));
  const ask = async () => {
    deploy("shop", pair(4));
    return "y";
  };
  await t.rejects(promote(undefined, { yes: false }, { ask }), { message: /has changed since/ });
  t.equal(imagesIn("prod"), "web:0 worker:0");
});

t.test("promote leaves out what only a release that went back had", async (t) => {
  const { deploy, promote, imagesIn } = await start(t);
  deploy("prod", `${image("web", 0)}, ${image("cache", 0)}`);
  deploy("shop", image("web", 1));
  deploy("shop", `${migrated(2, "bad")}, ${image("cache", 2)}`);
  await promote(undefined, { all: true });
  t.equal(imagesIn("prod"), "cache:0 web:1");
});

t.test("a failed release does not succeed when its service is stopped", async (t) => {
  const { cluster, deploy, rollBackAlone } = await start(t);
  const outcome = () => releasesOf(cluster.state, "shop").at(-1)?.outcome;
  deploy("shop", image("postgres", 16));
  deploy("shop", image("postgres", "bad"));
  const service = serviceKey("shop", "postgres");
  cluster.submit({ kind: "steer_service", action: "stop", service, nowMs: cluster.now });
  cluster.run(settleMs);
  t.equal(outcome(), "failed");
  rollBackAlone("postgres");
  t.equal(outcome(), "superseded");
});

t.test("starting a project leaves out the new service of a release that went back", async (t) => {
  const { deploy, run } = await start(t);
  deploy("shop", image("web", 1));
  deploy("shop", pair("bad", 2));
  const output = await run(
    async (session) => {
      const chosen = await selectControllableServices(session, "start", {});
      session.print(chosen.map(({ name }) => name).join());
    },
    { workingDirectory: t.testdir() },
  );
  t.match(output, /worker stays stopped.*\nweb$/);
});

t.test("a rollback says who regains access, and asks first", async (t) => {
  const { cluster, deploy, history, rollBack, run, imagesIn } = await start(t);
  const admitting = (tag: string | number, networks: string) =>
    image("web", tag, `x-ingress: [{host: shop.test, port: 80, allow: [${networks}]}]`);
  const sentence = /Access to shop.test\/ is granted to the network 198.51.100.0\/24\./;
  deploy("shop", admitting(1, "192.0.2.0/24, 198.51.100.0/24"));
  deploy("shop", admitting("bad", "192.0.2.0/24"));
  const releases = JSON.parse(await history({ output: "json" }));
  t.match(releases[0].regainedAccess.join(), sentence, "also after a failure");
  const permission = releaseHandlers.listReleases.permission as never;
  t.notMatch(JSON.stringify(redactResponse({ permission }, releases, "viewer")), sentence);
  deploy("shop", admitting(3, "192.0.2.0/24"));
  const { index } = cluster.state;
  await t.rejects(rollBack(), { code: "usage", message: sentence });
  await t.rejects(rollBack({}, { ask: async () => "n" }), { code: "interrupted" });
  const alone = run((session) => rollBackService(session, "shop/web", { detach: true }));
  await t.rejects(alone, { code: "usage", message: sentence });
  t.equal(cluster.state.index, index);
  await rollBack({ yes: true });
  t.equal(imagesIn("shop"), "web:1");
});

t.test("a rollback asks before a service leaves storage that it has written to", async (t) => {
  const { deploy, rollBack, run, imagesIn } = await start(t);
  const writing = (tag: number, path: string) => image("web", tag, `volumes: ["${path}:/data"]`);
  deploy("shop", writing(1, "/srv/old"));
  deploy("shop", writing(2, "/srv/new"));
  const message = /shop\/web leaves behind what it has written to \/data. .* \/srv\/new on n1/;
  await t.rejects(rollBack(), { code: "usage", message });
  const params = { namespace: "shop", name: "web" };
  const alone = run(async ({ client, signal }) => {
    await client.call("rollBackService", { params, body: {}, signal });
  });
  await t.rejects(alone, { reason: "rollback_unconfirmed", message });
  t.equal(imagesIn("shop"), "web:2");
  await rollBack({ yes: true });
  t.equal(imagesIn("shop"), "web:1");
});

t.test(
  "a rollback asks nothing if the storage stays in use, also under another name",
  async (t) => {
    const { deploy, rollBack, imagesIn } = await start(t);
    const mount = 'volumes: ["/srv/shop:/data"]';
    deploy("shop", image("web", 1, mount));
    deploy("shop", image("app", 2, mount), undefined, ["web"]);
    await rollBack();
    t.equal(imagesIn("shop"), "web:1");
  },
);

t.test("a rollback asks before it opens a port, or restores a restricted route", async (t) => {
  const route = "x-ingress: [{host: shop.test, port: 80, allow: [192.0.2.0/24]}]";
  for (const [first, second, message] of [
    ['ports: ["0.0.0.0:5432:5432"]', 'ports: ["5432:5432"]', /Port 5432\/tcp .* answers everyone/],
    ['ports: ["203.0.113.5:5432:5432"]', 'ports: ["5432:5432"]', /Port 5432\/tcp .* everyone/],
    [route, "", /Access to shop.test\/ is granted to the network 192.0.2.0/],
  ] as const) {
    const { deploy, rollBack } = await start(t);
    for (const keys of [first, second]) deploy("shop", image("web", 1, keys));
    await t.rejects(rollBack(), { code: "usage", message });
  }
});

t.test("a confirmed rollback that opens a route warns, and asks for nothing more", async (t) => {
  const routed = (tag: number, more = "") =>
    image("web", tag, `x-ingress: [{host: shop.test, port: 80, ${more}}]`);
  const { deploy, rollBack } = await start(t);
  deploy("shop", routed(1));
  deploy("shop", routed(2, "allow: [192.0.2.0/24]"));
  const output = await rollBack({ yes: true, dryRun: true });
  t.match(output, /warning: shop.test\/ is no longer restricted/);
  t.notMatch(output, "Keep the restriction");
});

t.test("history says of every service what the release did to it", async (t) => {
  const { deploy, history, rollBack } = await start(t);
  deploy("shop", pair(1));
  deploy("shop", image("web", "bad"), settleMs, ["worker"]);
  deploy("shop", image("web", 1), settleMs, ["worker"]);
  await rollBack({ to: "1" });
  deploy("shop", image("web", "bad"), 0, ["worker"]);
  deploy("shop", pair(1));
  const output = await history();
  t.match(output, /^2 .* web \(image\), worker \(was to be removed\) +rolled back: web failed$/m);
  t.match(output, /^3 .* worker \(removed\) +succeeded$/m);
  t.match(output, /^4 .* back to 1: worker \(restored\) +succeeded$/m);
  t.match(output, /^6 .* web \(redeployed\), worker \(redeployed\) +succeeded$/m);
});

t.test("history still lists a failed service that was removed since", async (t) => {
  const { cluster, deploy, history } = await start(t);
  deploy("shop", pair(1));
  deploy("shop", pair("bad", 2));
  const services = [serviceKey("shop", "web")];
  cluster.submit({ kind: "remove_services", services });
  t.match(await history(), /web \(changed\) +rolled back: web failed\n/);
});

t.test("rollback of a service whose routes alone changed names the project's", async (t) => {
  const { deploy, run } = await start(t);
  const alone = () => run((session) => rollBackService(session, "shop/web", { detach: true }));
  const routed = (host: string) => image("web", 1, `x-ingress: ["${host}:80"]`);
  deploy("shop", routed("a.test"));
  await t.rejects(alone(), { code: "not_found", message: /no earlier revision/ });
  deploy("shop", routed("b.test"));
  await t.rejects(alone(), { code: "not_found", message: /: skein rollback --to 1 -n shop$/ });
});
