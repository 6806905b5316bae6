// Releases restore whole specs and removed services: the real compiler, state machine and scheduler.

import t from "tap";
import { releaseViews } from "../../../../src/api/views/release-view.ts";
import { imageUses } from "../../../../src/features/images/image-uses.ts";
import { assert, nodeId } from "../../../../src/lib/index.ts";
import { defaultBackup } from "../../../../src/model/spec/storage/protection-defaults.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import { templateOf } from "../../../../src/model/state/index.ts";
import { measureNamespace } from "../../../../src/model/state/limits/state-size.ts";
import { planRollback } from "../../../../src/model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../../../src/model/state/releases/release.ts";
import { listUnresolvedReleases } from "../../../../src/model/state/releases/undone-releases.ts";
import { describeService } from "../../../../src/proxy/discovery/describe-services.ts";
import { planRoutes } from "../../../../src/proxy/index.ts";
import { data, type File, keyOf, route, Shop } from "./shop.ts";

const first = {
  web: `web:1 ${route("/", "allow: [10.0.0.0/8]")}, scale: 2`,
  cache: 'cache:1 ports: ["7000:7000"]',
  report: 'report:1 x-schedule: "@yearly"',
};

/** Each is the change of a release, with the image that either works or fails. */
const changes: Record<string, (tag: string) => File> = {
  "a route's path and networks": (tag) => ({ ...first, web: `web:${tag} ${route("/app")}` }),
  "a new service with a route": (tag) => ({ ...first, api: `api:${tag} ${route("/api")}` }),
  "the settings of other services": (tag) => ({
    web: first.web.replace("web:1", `web:${tag}`),
    cache: 'cache:1 ports: ["7001:7000"], scale: 3',
    report: 'report:1 x-schedule: "@monthly"',
  }),
  "a port that moves": (tag) => ({
    ...first,
    web: `web:${tag} ports: ["7000:80"]`,
    cache: "cache:1",
  }),
  "a rename": (tag) => ({ app: `web:${tag} ${route()}`, cache: first.cache, report: first.report }),
  "removed services": (tag) => ({ web: `web:${tag} ${route()}` }),
};

for (const [name, change] of Object.entries(changes)) {
  t.test(`${name} is taken back`, async (t) => {
    const shop = new Shop(first);
    const before = shop.specs;
    shop.up(change("bad"));
    t.equal(shop.release?.outcome, "rolled_back");
    t.strictSame(shop.specs, before, "by a failure");
    t.equal(shop.serving(keyOf("web")).length, 2);
    t.equal(listUnresolvedReleases(shop.state, "shop").length, 1, "which raises an alert");
    shop.up(change("slow"), 2_000);
    shop.up(change("bad"));
    t.strictSame(shop.specs, before, "by the failure of the release that supersedes it");
    shop.up(change("2"));
    const after = shop.specs;
    t.strictSame(after, new Shop(change("2")).specs, "after it gave what a new cluster gets");
    const number = shop.release?.number;
    shop.rollBack();
    t.strictSame(shop.specs, before, "by a rollback");
    shop.rollBack(number);
    t.strictSame(shop.specs, after, "which can be undone");
    shop.up(first);
    shop.up(change("slow"), 2_000);
    shop.up(first);
    t.strictSame(shop.specs, before, "by the old file, in the middle of the release");
  });
}

t.test("an orphan runs on until its release has succeeded", async (t) => {
  const shop = new Shop(first);
  const tasks = shop.taskIds("cache");
  shop.up({ web: "web:bad" });
  t.strictSame(shop.taskIds("cache"), tasks);
  shop.up({ web: "web:2" }, 1_000);
  t.strictSame(shop.taskIds("cache"), tasks);
  shop.run(30_000);
  t.strictSame(Object.keys(shop.specs), ["web"]);
});

const reserves = "deploy: {resources: {reservations: {memory: 100m}}}";
const contested = {
  "a volume": [data, data],
  "a host port": ["ports: [{target: 80, published: 81, mode: host}]"],
  "the host's network": ["network_mode: host"],
  "its name": ["", "networks: {default: {aliases: [old]}}"],
  "reserved memory": [reserves],
};
for (const [what, [old, next = old]] of Object.entries(contested)) {
  t.test(`an orphan makes way for a successor that needs ${what}, and returns`, async (t) => {
    const shop = new Shop({ old: `old:1 ${old}` });
    const before = shop.specs;
    shop.up({ next: `next:bad ${next}` }, 5_000);
    t.strictSame(shop.taskIds("old"), []);
    t.ok(describeService(shop.state, keyOf("old")).isRemoved, "its names are free");
    shop.run(70_000);
    t.strictSame(shop.specs, before);
    t.equal(shop.serving(keyOf("old")).length, 1);
    t.ok(describeService(shop.state, keyOf("next")).isRemoved);
  });
}

t.test("an orphan makes way if both would exceed the quota", async (t) => {
  const shop = new Shop({ old: "old:1" });
  shop.submit({ kind: "set_quota", namespace: "shop", quota: { tasks: 1, services: 1 } });
  shop.up({ next: "next:slow" }, 5_000);
  shop.submit({ kind: "steer_service", service: keyOf("old"), action: "start", nowMs: shop.now });
  shop.run(5_000);
  t.strictSame(shop.taskIds("old"), []);
});

t.test("an orphan does not return to the files that its successor has upgraded", async (t) => {
  const shop = new Shop({ db: `postgres:16 ${data}`, web: "web:1" });
  shop.up({ pg: `postgres:17 ${data}`, web: "web:bad depends_on: [pg]" });
  t.strictSame(shop.exceptions, ["db: taken", "pg: database"]);
  t.strictSame(shop.taskIds("db"), []);
  shop.up({ pg: `postgres:17 ${data}`, web: "web:2" });
  t.notOk(shop.spec("db"));
});

t.test("a failed release leaves out an address that another project has taken", async (t) => {
  const published = 'ports: ["7000:80", "7001:80"]';
  const shop = new Shop({ web: `web:1 ${route()}, ${published}` });
  shop.up({ web: "web:bad" }, 0);
  shop.submit(shop.toCommand({ web: 'web:1 ports: ["7000:80"]' }, "blog"));
  shop.run(70_000);
  t.strictSame(shop.exceptions, ["web: taken"]);
  const { ingress = [], ports = [] } = shop.spec("web") ?? {};
  t.strictSame([ingress.length, ...ports.map((port) => port.published)], [1, 7001]);
});

t.test("a port does not return without the route that kept it private", async (t) => {
  const shop = new Shop({ web: `web:1 ${route("/", "allow: [10.0.0.0/8]")}, ports: ["7000:80"]` });
  shop.up({ web: "web:bad" }, 0);
  shop.submit(shop.toCommand({ web: `web:1 ${route()}` }, "blog"));
  shop.run(70_000);
  t.strictSame(shop.spec("web")?.ports, []);
});

t.test("going back keeps a user's later scale and stop", async (t) => {
  const shop = new Shop({ web: "web:1", worker: "worker:1" });
  shop.up({ web: "web:2", worker: "worker:2 scale: 2" });
  shop.submit({ kind: "scale_service", service: keyOf("web"), replicas: 4, nowMs: shop.now });
  shop.submit({ kind: "steer_service", service: keyOf("worker"), action: "stop", nowMs: shop.now });
  shop.rollBack();
  t.has(shop.spec("web"), { mode: { replicas: 4 }, template: { image: "web:1" } });
  t.has(shop.spec("worker"), { mode: { replicas: 1 }, isStopped: true });
});

t.test("a failure restores backups, and a rollback never weakens them", async (t) => {
  const shop = new Shop();
  const body = { kind: "sealed", key: "", box: "" } as const;
  const value = { kind: "secret", name: "shop_key" } as const;
  shop.submit({ kind: "put_value", value, version: 1, body, goesWithUsers: true, nowMs: 0 });
  const deploy = (tag: string, isBackedUp: boolean) => {
    const command = shop.toCommand({ web: `web:${tag} ${data}` });
    assert(command.kind === "put_services", "it is a deploy");
    const backup = { ...defaultBackup, repository: "/mnt/backup", secret: "shop_key" };
    const volumes = isBackedUp ? { volumes: { shop_data: { backup } } } : {};
    shop.submit({ ...command, specs: command.specs.map((spec) => ({ ...spec, ...volumes })) });
    shop.run(70_000);
  };
  const isBackedUp = () =>
    shop.state.storage?.get("shop_data")?.protection?.backup !== undefined &&
    shop.state.values?.has("secret shop_key");
  deploy("1", false);
  deploy("2", true);
  deploy("bad", false);
  t.ok(isBackedUp());
  shop.rollBack(1);
  t.equal(shop.spec("web")?.template.image, "web:1");
  t.ok(shop.spec("web")?.volumes?.["shop_data"]?.backup);
});

t.test("a removed service returns with the version, image and secret of the release", async (t) => {
  const shop = new Shop();
  const body = { kind: "sealed", key: "", box: "" } as const;
  const value = { kind: "secret", name: "shop_key" } as const;
  shop.submit({ kind: "put_value", value, version: 1, body, goesWithUsers: true, nowMs: 0 });
  shop.up({ web: "web:1", worker: "worker:1 secrets: [key]" });
  const before = shop.specs;
  shop.up({ web: "web:1", worker: "worker:2" });
  const bytes = measureNamespace(shop.state, "shop");
  shop.up({ web: "web:1" });
  t.ok(measureNamespace(shop.state, "shop") > bytes, "its records count for the limits");
  t.strictSame(imageUses(shop.state).get("worker:1")?.rollbacks, ["shop/worker"]);
  shop.rollBack(1);
  t.strictSame(shop.specs, before);
  shop.submit({ kind: "remove_services", services: [...shop.state.services.keys()] });
  t.equal(shop.state.values, undefined, "the secret goes with the project");
});

t.test("finished work that returns does not run again", async (t) => {
  const awaits = "depends_on: {migrate: {condition: service_completed_successfully}}";
  const shop = new Shop({ migrate: "job:1", web: `web:1 ${awaits}`, seed: `seed:1 ${data}` });
  shop.up({ app: `app:bad ${data}` });
  shop.up({ app: "app:1" });
  shop.rollBack(1);
  t.equal(shop.serving(keyOf("web")).length, 1);
  t.strictSame([shop.countStarts("migrate"), shop.countStarts("seed")], [1, 1]);
});

t.test("the rollback of one service restores its settings, unless they are taken", async (t) => {
  const shop = new Shop(first);
  const before = shop.spec("web");
  const command = { kind: "roll_back_service", service: keyOf("web"), nowMs: 0 } as const;
  shop.up({ ...first, web: `web:2 ${route("/app")}` });
  shop.submit(command);
  t.strictSame(shop.spec("web"), before);
  shop.run(40_000);
  shop.up({ ...first, web: "web:3", front: `front:1 ${route()}` });
  t.match(apply(shop.state, shop.state.index + 1, command).outcome, {
    code: "port_taken",
    message: /service shop\/front has it.*skein rollback -n shop$/,
  });
});

t.test("a rollback brings back a removed database that an earlier one had kept", async (t) => {
  const withDatabase = (tag: string, web: string) => ({ db: `postgres:${tag} ${data}`, web });
  const shop = new Shop(withDatabase("17.1", "web:1"), withDatabase("17.2", "web:2"));
  const { specs } = shop;
  shop.rollBack();
  shop.up({ web: "web:3" });
  shop.rollBack(2);
  t.strictSame(shop.specs, specs);
});

t.test("a blue-green update that fails after its release brings the orphans back", async (t) => {
  const web = (tag: number) => `web:${tag} x-update: {strategy: blue-green}`;
  const shop = new Shop({ web: web(1), worker: "worker:1", cache: "cache:1" });
  shop.up({ web: web(1), worker: "worker:2", cache: "cache:1" });
  const before = shop.specs;
  shop.up({ web: web(2) });
  t.strictSame(Object.keys(shop.specs), ["web"]);
  shop.up({ web: web(2), cache: "cache:2" });
  for (const { id, revision } of shop.running(keyOf("web"))) if (revision === 2) shop.fail(id);
  shop.run(30_000);
  t.strictSame([shop.spec("web"), shop.spec("worker")], [before["web"], before["worker"]]);
  t.equal(shop.spec("cache")?.template.image, "cache:2", "but not over a newer one of that name");
});

t.test("only removed services get whole specs, as far as they were retained", async (t) => {
  const shop = new Shop(
    ...[1, 2, 3, 4, 5, 6, 7].map((tag) => ({ web: "web:1", job: `job:${tag}` })),
  );
  shop.up({ web: "web:2" });
  const former = releasesOf(shop.state, "shop").flatMap(({ formerMembers = [] }) => formerMembers);
  t.strictSame([...new Set(former.map(({ name }) => name))], ["job"]);
  t.match(planRollback(shop.state, { namespace: "shop", to: 1, nowMs: 0 }), {
    kind: "refused",
    message: /that version of job is no longer retained/,
  });
});

const office = "allow: [10.0.0.0/8]";
const site = (tag: string, more = "") => `web:${tag} ${route()}, ${more}`;
const ownAdmin = `x-ingress: ["shop.test:80", {host: shop.test, path: /admin, port: 80, ${office}}]`;

/** The images that serve `/admin` without a restriction. */
function listOpenImages(shop: Shop): readonly string[] {
  const { state, observations } = shop;
  const { hostRoutes } = planRoutes({ state, observations, self: nodeId("n1") });
  const own = hostRoutes.filter(({ host }) => host === "shop.test");
  const found = own.find(({ path }) => path === "/admin") ?? own[0];
  if (found === undefined || found.options?.allow || found.options?.forwardAuth) return [];
  return shop.running(found.backend.service).map((task) => templateOf(state, task)?.image ?? "");
}

/** In each, `web:2` has an admin page, which only the office may see. */
const restricted: Record<string, File> = {
  "its own route": { web: `web:2 ${ownAdmin}` },
  "its only route": { web: `web:2 ${route("/", office)}` },
  "an authenticator": {
    web: `web:2 ${route("/", "forward_auth: http://auth:80/check")}`,
    auth: "auth:1",
  },
  "another service's route": { web: site("2"), gate: `gate:1 ${route("/admin", office)}` },
};
for (const [name, file] of Object.entries(restricted)) {
  const ways: Record<string, (shop: Shop) => void> = {
    "a failure": (shop) => shop.submit(shop.toCommand({ ...file, other: "other:bad" })),
    "a rollback": (shop) => {
      shop.up(file);
      const plan = planRollback(shop.state, { namespace: "shop", nowMs: shop.now });
      assert(plan.kind === "ready" && plan.command !== undefined, "it can go back");
      shop.submit(plan.command);
    },
    "the earlier file": (shop) => {
      shop.up(file);
      shop.submit(shop.toCommand({ web: site("1") }));
    },
  };
  for (const [way, leave] of Object.entries(ways)) {
    t.test(`after ${way}, a version stays behind ${name} until it has stopped`, async (t) => {
      const shop = new Shop({ web: site("1") });
      leave(shop);
      const open = new Set<string>();
      const look = () => listOpenImages(shop).forEach((image) => void open.add(image));
      look();
      shop.run(90_000, look, 1_000);
      t.ok(shop.countStarts("web") >= 3, "web:2 has run");
      t.notOk(open.has("web:2"));
      t.strictSame(listOpenImages(shop), ["web:1"]);
    });
  }
}

t.test("a wildcard's restriction does not stand in for that of an outgoing version", async (t) => {
  const shop = new Shop({ web: `web:2 ${ownAdmin}` });
  shop.submit(
    shop.toCommand({
      web: `web:3 ${ownAdmin.replace("host: shop", 'host: "*').replace(".test,", '.test",')}`,
    }),
  );
  t.strictSame(listOpenImages(shop), []);
});

t.test("history keeps a service that was deleted, and no rollback returns it", async (t) => {
  const shop = new Shop({ web: "web:1", api: "api:1" }, { web: "web:2", api: "api:2" });
  shop.submit({ kind: "remove_services", services: [keyOf("api")] });
  const names = releaseViews(shop.state, "shop").map(({ services }) =>
    services.map(({ name }) => name),
  );
  t.strictSame(names, [
    ["web", "api"],
    ["web", "api"],
  ]);
  shop.rollBack();
  t.strictSame([shop.spec("web")?.template.image, shop.spec("api")], ["web:1", undefined]);
});

t.test("a version that stays keeps the restricted route of one that goes back", async (t) => {
  const pause = "deploy: {update_config: {failure_action: pause}}";
  const shop = new Shop({ web: site("1", pause) });
  shop.up({ web: site("2", pause), gate: `gate:bad ${route("/admin", office)}` }, 90_000);
  t.equal(shop.release?.outcome, "rolled_back");
  t.equal(shop.spec("web")?.template.image, "web:2");
  t.strictSame(listOpenImages(shop), []);
});

t.test("a database that stays on its image gets its earlier ports and routes", async (t) => {
  const db = (tag: string, address: string, more: string) =>
    `postgres:${tag} ${data}, ports: ["${address}:5432:5432"], ${route("/", more)}`;
  const old = { db: db("16.4", "127.0.0.1", office), web: "web:1" };
  for (const tag of ["bad", "2"]) {
    const shop = new Shop(old);
    const { ports, ingress, publicPorts } = shop.spec("db") ?? {};
    shop.up({ db: db("16.5", "0.0.0.0", ""), web: `web:${tag} depends_on: [db]` }, 90_000);
    if (tag === "2") shop.rollBack();
    const spec = shop.spec("db");
    t.equal(spec?.template.image, "postgres:16.5");
    t.strictSame([spec?.ports, spec?.ingress, spec?.publicPorts], [ports, ingress, publicPorts]);
  }
});

t.test("an orphan does not begin with an image whose migration is still running", async (t) => {
  const project = (image: string) => ({
    migrate: `${image} restart: "no"`,
    web: `${image} depends_on: {migrate: {condition: service_completed_successfully}}`,
  });
  const shop = new Shop(project("app:1"));
  shop.up({ ...project("app:slow"), queue: "app:slow" }, 5_000);
  shop.up(project("app:3"), 20_000);
  t.equal(shop.spec("queue")?.awaitsRemoval, true);
  t.equal(shop.countStarts("queue"), 0);
});

t.test("a rollback starts a removed service in place of a failed one of its name", async (t) => {
  const project = (name: string, image: string) => ({
    migrate: `${image} restart: "no"`,
    [name]: `${image} depends_on: {migrate: {condition: service_completed_successfully}}`,
  });
  const shop = new Shop(project("app", "shop:1"), project("web", "shop:1"));
  shop.up(project("app", "shop:bad"));
  shop.rollBack(1);
  t.strictSame([shop.release?.outcome, shop.taskIds("app").length], ["succeeded", 1]);
});

t.test("a rollback does not keep a database on an older major version", async (t) => {
  const project = (tag: string) => ({ web: "web:1", db: `postgres:${tag} ${data}` });
  const shop = new Shop({ web: "web:1" }, project("18.1"));
  shop.rollBack();
  shop.up(project("17.1"), 2_000);
  shop.rollBack(2);
  t.equal(shop.spec("db")?.template.image, "postgres:18.1");
});

t.test(
  "going back does not wait for a dependency that continues on a broken version",
  async (t) => {
    const check = "healthcheck: {test: check}, deploy: {update_config: {failure_action: continue}}";
    const web = (tag: string) => `web:${tag} depends_on: {queue: {condition: service_healthy}}`;
    const shop = new Shop({ queue: `queue:1 ${check}`, web: web("1"), api: "api:1" });
    shop.up({ queue: `queue:1 ${check}`, web: web("2"), api: "api:slow" }, 20_000);
    shop.up({ queue: `queue:slow ${check}`, web: web("2"), api: "api:bad" });
    const images = shop.running(keyOf("web")).map((task) => templateOf(shop.state, task)?.image);
    t.strictSame([shop.exceptions, images], [["queue: failure_action"], ["web:1"]]);
  },
);
