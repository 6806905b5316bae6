// The rollback of a project: the real compiler, state machine and scheduler carry out each plan.

import t from "tap";
import { assert, serviceKey } from "../../../../src/lib/index.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import {
  planRestorable,
  planRollback,
} from "../../../../src/model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../../../src/model/state/releases/release.ts";
import { updateTasks } from "../../../builders.ts";
import { parseValid } from "../../../compose/parse.ts";
import { FakeCluster } from "../../../scheduler/fake-cluster.ts";

/** Jobs complete and services serve, unless their tag is `bad`. The tag `slow` never becomes ready. */
class Shop extends FakeCluster {
  constructor(...files: readonly string[]) {
    super(["n1", "n2"], {
      workMs: 10_000,
      behaviourOf: (image, task) => {
        if (image.endsWith(":bad")) return "fails";
        if (image.endsWith(":slow")) return "hangs";
        return task.run === undefined ? "serves" : "completes";
      },
    });
    for (const file of files) this.deploy(file);
  }

  deploy(services: string, ms = 60_000): void {
    const { services: specs } = parseValid(`name: shop\nservices: {${services}}`);
    this.submit({ kind: "put_services", specs, nowMs: this.now });
    this.run(ms);
  }

  planRollback(to?: number) {
    return planRollback(this.state, { namespace: "shop", to, nowMs: this.now });
  }

  prepare(to?: number) {
    const plan = this.planRollback(to);
    assert(plan.kind === "ready", JSON.stringify(plan));
    return plan;
  }

  rollBack(to?: number) {
    const plan = this.prepare(to);
    assert(plan.command !== undefined, "Nothing differs.");
    this.submit(plan.command);
    this.run(60_000);
    return plan;
  }

  refusal(to?: number): string {
    const plan = this.planRollback(to);
    return plan.kind === "refused" ? plan.message : plan.kind;
  }

  service(name: string) {
    const service = this.state.services.get(serviceKey("shop", name));
    assert(service !== undefined, name);
    return service;
  }

  /** The images of all serving tasks, except those of jobs. */
  get images(): string {
    const images = [...this.state.services].flatMap(([key, { templates }]) =>
      this.serving(key)
        .filter(({ run }) => run === undefined)
        .map(({ revision }) => templates.get(revision)?.image),
    );
    return images.sort().join(" ");
  }

  get outcomes(): string {
    return releasesOf(this.state, "shop")
      .map(({ outcome }) => outcome)
      .join(" ");
  }

  runsOf(name: string): string {
    return (this.service(name).runs ?? []).map(({ state }) => state).join(" ");
  }
}

const pair = (web: string | number, worker = web) =>
  `web: {image: "web:${web}"}, worker: {image: "worker:${worker}"}`;
const awaitsJob = "depends_on: {migrate: {condition: service_completed_successfully}}";
const migrated = (tag: string | number, job = tag) =>
  `migrate: {image: "tool:${job}"}, web: {image: "web:${tag}", ${awaitsJob}}`;
const withCache = (tag: string | number) =>
  `cache: {image: "cache:1"}, web: {image: "web:${tag}", depends_on: [cache]}`;
const database = (tag: number, more = "") =>
  `db: {image: "postgres:${tag}", volumes: ["/var/lib/postgresql/data"], ${more}}`;

t.test("a rollback restores all services in one release, and runs no job", async (t) => {
  const shop = new Shop(
    `${migrated(1)}, worker: {image: "worker:1"}`,
    `${migrated(2)}, worker: {image: "worker:2"}`,
  );
  t.equal(shop.rollBack().target, 1);
  t.equal(shop.images, "web:1 worker:1");
  t.equal(shop.service("migrate").spec.template.image, "tool:1");
  t.equal(shop.runsOf("migrate"), "succeeded succeeded");
  t.has(releasesOf(shop.state, "shop").at(-1), { cause: "rollback", outcome: "succeeded" });
  t.has(shop.service("web").revisions?.at(-1), { cause: "rollback", source: 1 });
});

t.test("a rollback passes over a failed release, and refuses it as a target", async (t) => {
  const shop = new Shop(pair(1), pair(2), pair("bad", 3));
  t.equal(shop.planRollback().kind, "undone");
  shop.deploy(pair(4));
  t.equal(
    shop.refusal(3),
    "Cannot roll back to release 3 of shop: it failed. --to accepts 2, 1. See: skein history -n shop",
  );
  t.match(shop.refusal(9), /^Project shop has no release 9\. --to accepts 2, 1\./);
  shop.rollBack();
  t.equal(shop.images, "web:2 worker:2");
});

t.test("a rollback is refused without an earlier release", async (t) => {
  t.match(new Shop().refusal(), /^Project shop has no releases/);
  const shop = new Shop(pair(1));
  t.match(shop.refusal(), /^Nothing to roll back to/);
});

t.test("a named release takes along a service that stayed on the failed version", async (t) => {
  const pauses = (tag: string | number) =>
    `web: {image: "web:${tag}", deploy: {update_config: {failure_action: pause}}}`;
  const shop = new Shop(
    `${pauses(1)}, worker: {image: "worker:1"}`,
    `${pauses("bad")}, worker: {image: "worker:2"}`,
  );
  t.equal(shop.outcomes, "succeeded rolled_back");
  t.strictSame(shop.rollBack(1).command?.release?.revisions, { web: 1 });
  t.has(shop.service("web"), { rollout: "normal", spec: { template: { image: "web:1" } } });
});

t.test("a rollback to the newest release undoes the rollback of one service", async (t) => {
  const shop = new Shop(pair(1), pair(2));
  t.equal(shop.prepare(2).command, undefined);
  shop.submit({ kind: "roll_back_service", service: serviceKey("shop", "web"), nowMs: shop.now });
  shop.rollBack(2);
  t.equal(shop.images, "web:2 worker:2");
});

t.test("a rollback undoes a superseded release together with its successor", async (t) => {
  const shop = new Shop(pair(1));
  shop.deploy(pair("slow", 2), 4_000);
  shop.deploy(pair(3, 2));
  t.equal(shop.outcomes, "succeeded superseded succeeded");
  shop.rollBack();
  t.equal(shop.images, "web:1 worker:1");
});

t.test(
  "a new service stops and a new schedule is suspended, until a later side returns",
  async (t) => {
    const report = `report: {image: "report:1", x-schedule: "0 3 * * *"}`;
    const shop = new Shop(`web: {image: "web:1"}`, `${withCache(2)}, ${report}`);
    shop.rollBack();
    t.equal(shop.images, "web:1", "web does not wait for the stopped dependency");
    t.equal(shop.service("report").spec.schedule?.isSuspended, true);
    shop.rollBack(2);
    t.equal(shop.images, "cache:1 web:2");
    t.equal(shop.service("report").spec.schedule?.isSuspended, false);
    shop.rollBack(3);
    t.equal(shop.images, "web:1");
  },
);

t.test(
  "a deploy that supersedes a rollback and fails goes back to what that restored",
  async (t) => {
    const file = (tag: string) => `web: {image: "web:${tag}"}`;
    const shop = new Shop(file("1"), file("2"));
    const { command } = shop.prepare();
    assert(command !== undefined, "Nothing differs.");
    shop.submit(command);
    shop.deploy(file("bad"));
    t.equal(shop.outcomes, "succeeded succeeded superseded rolled_back");
    t.equal(shop.images, "web:1");
  },
);

t.test("a late report that a database is done leaves it an exception", async (t) => {
  const file = (tag: number) => `web: {image: "web:${tag}"}, db: {image: "postgres:${tag}"}`;
  const shop = new Shop(file(1), file(2));
  const { command } = shop.prepare();
  assert(command !== undefined, "Nothing differs.");
  shop.submit(command);
  const done = [serviceKey("shop", "db")];
  shop.submit(updateTasks({ releases: { done, failures: [], atMs: shop.now } }));
  t.equal(releasesOf(shop.state, "shop").at(-1)?.members[0]?.exception, "database");
});

t.test("a rollback leaves a service that a user has stopped", async (t) => {
  const shop = new Shop(pair(1), pair(2));
  const service = serviceKey("shop", "worker");
  shop.submit({ kind: "steer_service", service, action: "stop", nowMs: shop.now });
  shop.rollBack();
  t.equal(shop.images, "web:1");
  t.equal(shop.service("worker").spec.template.image, "worker:1");
});

t.test("a service that was removed and created again gets its earlier spec", async (t) => {
  const shop = new Shop(pair(1));
  const remove = [serviceKey("shop", "worker")];
  shop.submit({ kind: "put_services", specs: [], remove, nowMs: shop.now });
  shop.deploy(pair(2));
  t.strictSame(shop.rollBack(1).removed, []);
  t.equal(shop.images, "web:1 worker:1");
});

t.test("a release that only scaled is taken back", async (t) => {
  const shop = new Shop(pair(1), pair(2), `web: {image: "web:2", scale: 2}`);
  t.has(shop.prepare(), { target: 2 });
  shop.rollBack();
  t.strictSame(shop.service("web").spec.mode, { kind: "replicated", replicas: 1 });
});

t.test("a rollback restores the container port behind a published port", async (t) => {
  const published = (port: number) => `web: {image: "web:${port}", ports: ["8080:${port}"]}`;
  const shop = new Shop(published(80), published(3000));
  shop.rollBack();
  t.equal(shop.service("web").spec.ports[0]?.target, 80);
});

t.test("a release whose template is no longer retained is refused", async (t) => {
  const shop = new Shop(...[1, 2, 3, 4, 5, 6, 7].map((tag) => pair(tag, 1)));
  t.strictSame(
    planRestorable(shop.state, "shop").map(({ target }) => target),
    [7, 6, 5, 4, 3, 2],
  );
  t.match(shop.refusal(1), /revision 1 of web is no longer retained.*accepts 6, 5, 4, 3, 2/);
});

t.test("a template is found under the revision that restored it", async (t) => {
  const shop = new Shop(pair(1), pair("bad", 1), pair("bad", 1), pair("bad", 1), pair(2, 1));
  t.notOk(shop.service("web").templates.has(1));
  shop.rollBack();
  t.equal(shop.images, "web:1 worker:1");
});

t.test("a database stays on a newer image, but takes back other settings", async (t) => {
  const shop = new Shop(`${database(16)}, ${pair(1)}`, `${database(17)}, ${pair(2)}`);
  t.strictSame(shop.rollBack().databases, [{ name: "db", revision: 1 }]);
  t.equal(shop.images, "postgres:17 web:1 worker:1");
  t.has(releasesOf(shop.state, "shop").at(-1)?.members[0], { name: "db", exception: "database" });
  shop.deploy(database(17, "environment: {A: b}"));
  t.strictSame(shop.rollBack().databases, []);
  t.strictSame(shop.service("db").spec.template, shop.service("db").templates.get(2));
});

t.test(
  "a database whose update has not begun goes back to the image that it has run",
  async (t) => {
    const held = (tag: number, gate: string | number) =>
      `gate: {image: "gate:${gate}"}, ${database(tag, "depends_on: [gate]")}`;
    const shop = new Shop(held(15, 1), held(16, 1));
    shop.deploy(held(17, 2), 0);
    const early = shop.prepare();
    t.strictSame(early.databases, []);
    t.has(shop.prepare(1).command?.release, { revisions: { db: 2 } });
    shop.run(60_000);
    assert(early.command !== undefined, "command");
    const { outcome } = apply(shop.state, shop.state.index + 1, early.command);
    t.has(outcome, { kind: "rejected", code: "conflict" }, "a plan that it has outrun is rejected");
  },
);

t.test("a plan is rejected after another deploy", async (t) => {
  const shop = new Shop(pair(1), pair(2));
  const { command } = shop.prepare();
  assert(command !== undefined, "command");
  shop.deploy(pair(3), 0);
  t.throws(() => shop.submit(command), /changed in the meantime/);
});

t.test("a rollback lets a running migration end, and starts nothing after it", async (t) => {
  const shop = new Shop(migrated(1));
  shop.deploy(`${migrated(2)}, extra: {image: "extra:1", ${awaitsJob}}`, 4_000);
  t.equal(shop.runsOf("migrate"), "succeeded active");
  shop.rollBack();
  t.equal(shop.runsOf("migrate"), "succeeded succeeded");
  t.equal(shop.images, "web:1");
  t.equal(shop.outcomes, "succeeded superseded succeeded");
});

t.test("a rollback withholds a pending hook whose template is unchanged", async (t) => {
  const hooked = (tag: number) => `web: {image: "web:${tag}", pre_start: [{image: "tool:1"}]}`;
  const shop = new Shop(hooked(1));
  shop.deploy(hooked(2), 0);
  shop.rollBack();
  const hook = shop.state.services.values().find(({ spec }) => spec.hook);
  t.equal(hook?.runs?.length, 1);
  t.equal(shop.outcomes, "succeeded superseded succeeded");
});

t.test("a new migration that rollbacks withheld runs with the next deploy", async (t) => {
  const shop = new Shop(`web: {image: "web:1"}`);
  for (let round = 0; round < 2; round += 1) {
    shop.deploy(migrated(2), 0);
    shop.rollBack();
    t.equal(shop.runsOf("migrate"), "");
    t.equal(shop.images, "web:1");
  }
  shop.deploy(migrated(2));
  t.equal(shop.runsOf("migrate"), "succeeded");
  t.equal(shop.images, "web:2");
});

t.test("a new migration that has failed twice still holds back its service", async (t) => {
  const broken = migrated(2, "bad");
  const shop = new Shop(`web: {image: "web:1"}`, broken, broken, broken);
  t.equal(shop.runsOf("migrate"), "failed failed failed");
  t.equal(shop.images, "web:1");
});

t.test("a new service that its release stopped takes part in the next deploy", async (t) => {
  const broken = `extra: {image: "extra:bad"}, web: {image: "web:2"}`;
  const shop = new Shop(`web: {image: "web:1"}`, broken, broken);
  t.equal(shop.outcomes, "succeeded rolled_back rolled_back");
  t.equal(shop.service("extra").spec.isStopped, true);
  t.equal(shop.images, "web:1");
});

for (const how of ["by itself", "by a rollback"]) {
  t.test(
    `a release that goes back ${how} keeps its running migration's new database`,
    async (t) => {
      const shop = new Shop(pair(1));
      const job = `migrate: {image: "tool:1", depends_on: [db]}, ${database(16)}`;
      const added = `${job}, web: {image: "web:2", ${awaitsJob}}`;
      const worker = how === "by itself" ? `worker: {image: "worker:bad", depends_on: [db]}` : "";
      shop.deploy(`${added}, ${worker}`, 5_000);
      const command = how === "by a rollback" ? shop.prepare().command : undefined;
      if (command !== undefined) shop.submit(command);
      let wasAwaited = false;
      let wasInterrupted = false;
      shop.run(60_000, () => {
        if (shop.runsOf("migrate") !== "active" || !shop.service("db").spec.isStopped) return;
        wasAwaited = true;
        wasInterrupted ||= shop.running(serviceKey("shop", "db")).length === 0;
      });
      t.ok(wasAwaited, "the release went back during the run");
      t.notOk(wasInterrupted, "the database ran for as long as the migration");
      t.equal(shop.images, "web:1 worker:1");
    },
  );
}

t.test(
  "a named release gets its own revision of a service that was rolled back alone",
  async (t) => {
    const shop = new Shop(pair(1), pair(2));
    shop.submit({
      kind: "roll_back_service",
      service: serviceKey("shop", "worker"),
      nowMs: shop.now,
    });
    shop.run(30_000);
    shop.deploy(pair(3));
    t.equal(shop.prepare().command?.specs.at(-1)?.template.image, "worker:1", "what ran last");
    shop.rollBack(2);
    t.equal(shop.images, "web:2 worker:2");
  },
);
