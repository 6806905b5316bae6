import t from "tap";
import { selectFinished } from "../../../../src/client/backup/batches.ts";
import { assert, serviceKey } from "../../../../src/lib/index.ts";
import { isHalted } from "../../../../src/model/spec/service-queries.ts";
import { listFinishedServices } from "../../../../src/model/state/backups/finished-services.ts";
import { planRollback } from "../../../../src/model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../../../src/model/state/releases/release.ts";
import { listSpecsToSave } from "../../../../src/model/state/releases/saved-specs.ts";
import { awaits, compileProject as project } from "../../../scheduler/fake-project.ts";
import { listServices, sync } from "./compose-project.ts";
import { SyncedCluster } from "./synced-cluster.ts";

async function commit(shop: SyncedCluster, ...parameters: Parameters<typeof project>) {
  const changes = await sync(shop, project(...parameters));
  shop.kube.run(60_000);
  return changes;
}

const outcomesOf = ({ kube }: SyncedCluster) =>
  releasesOf(kube.cluster.state, "shop").map(({ outcome }) => outcome);
const imagesOf = ({ kube }: SyncedCluster) =>
  Array.from(
    kube.cluster.state.services.values(),
    ({ spec }) => spec.template.image + (isHalted(spec) ? " halted" : ""),
  ).sort();

const afterMigration = awaits("migrate");
const first = { web: "web:1", worker: "worker:1" };
const added = { cache: "cache:2", report: 'report:2 x-schedule: "@yearly"' };
const broken = { web: "web:fails", worker: "worker:2", ...added };
const oldSide = ["cache:2 halted", "report:2 halted", "web:1", "worker:1"];

t.test("a fix of the failed service brings back all that went back with it", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, first);
  await commit(shop, broken);
  t.strictSame(imagesOf(shop), oldSide);
  t.equal(shop.drift.filter((each) => each.startsWith("rolled_back")).length, 4);
  t.has(shop.rollout, {
    state: "failed",
    release: { number: 2, outcome: "rolled_back", failedService: "web" },
  });
  const again = await sync(shop, project(broken), { corrects: "modified" });
  t.strictSame(again, [], "the same commit is not retried, even with self-healing");

  await commit(shop, { ...broken, web: "web:3" });
  t.strictSame(imagesOf(shop), ["cache:2", "report:2", "web:3", "worker:2"]);
  t.strictSame(outcomesOf(shop), ["succeeded", "rolled_back", "succeeded"]);
  t.strictSame(shop.drift, []);
});

t.test("a commit that only removes the failed service deploys the others", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, first);
  await commit(shop, { ...first, worker: "worker:2", extra: "extra:fails" });
  t.strictSame(imagesOf(shop), ["extra:fails halted", "web:1", "worker:1"]);
  for (const _ of ["deploys", "prunes"]) await commit(shop, { ...first, worker: "worker:2" });
  t.strictSame(imagesOf(shop), ["web:1", "worker:2"]);
});

t.test("a revert ends the failure, and prunes what the failed commit added", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, first);
  await commit(shop, { ...broken, web: `web:fails ${afterMigration}`, migrate: "job:2" });
  for (const _ of ["deploys", "prunes"]) await commit(shop, first);
  t.strictSame(imagesOf(shop), ["web:1", "worker:1"]);
  t.equal(shop.rollout.state, "complete");
  t.strictSame(shop.drift, []);
});

t.test("the database that stayed paused takes part in the next commit", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, { ...first, db: "postgres:16" });
  await commit(shop, { ...first, web: "web:2", db: "postgres:fails" });
  await commit(shop, { web: "web:2", worker: "worker:3", db: "postgres:fails" });
  t.strictSame(imagesOf(shop), ["postgres:fails", "web:1", "worker:1"]);
  t.strictSame(outcomesOf(shop), ["succeeded", "rolled_back", "rolled_back"]);
});

t.test("the next commit runs a migration again that failed in the first deploy", async (t) => {
  await using shop = await SyncedCluster.start();
  const services = { web: `web:1 ${afterMigration}`, migrate: "job:fails" };
  const countRuns = () =>
    shop.kube.cluster.state.services.get(serviceKey("shop", "migrate"))?.runs?.length;
  for (const _ of ["deploys", "repeats"]) await commit(shop, { ...services, db: "db:1" });
  t.equal(countRuns(), 1);
  await commit(shop, { ...services, db: "db:2" });
  t.equal(countRuns(), 2);
});

t.test("a rollback of the project lasts until the next change, and a stop beyond", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  const second = { ...broken, web: "web:2" };
  await commit(shop, first);
  await commit(shop, second);
  const plan = planRollback(cluster.state, { namespace: "shop", nowMs: cluster.now });
  assert(plan.kind === "ready" && plan.command !== undefined, "the project can go back");
  cluster.submit(plan.command);
  const worker = serviceKey("shop", "worker");
  shop.kube.run(60_000);
  t.equal(shop.drift.filter((each) => each.startsWith("rolled_back")).length, 4);
  await sync(shop, project(second), { corrects: "modified" });
  t.strictSame(imagesOf(shop), oldSide);
  cluster.submit({ kind: "steer_service", service: worker, action: "stop", nowMs: cluster.now });
  await commit(shop, { ...second, web: "web:3" });
  t.strictSame(imagesOf(shop), ["cache:2", "report:2", "web:3", "worker:2 halted"]);
});

t.test("a service that a user rolled back alone stays when another one changes", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, first);
  await commit(shop, { web: "web:2", worker: "worker:2" });
  const service = serviceKey("shop", "worker");
  shop.kube.cluster.submit({ kind: "roll_back_service", service, nowMs: 0 });
  await commit(shop, { web: "web:3", worker: "worker:2" });
  t.strictSame(imagesOf(shop), ["web:3", "worker:1"]);
});

t.test("a removed service is pruned only once the release has succeeded", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, first);
  const renamed = project({ web: "web:1", jobs: "worker:1" });
  await sync(shop, renamed);
  while (outcomesOf(shop).at(-1) === "active") {
    await sync(shop, renamed);
    t.equal(listServices(shop).length, 3);
    t.equal(shop.rollout.state, "progressing");
    shop.kube.run(1_000);
  }
  await sync(shop, renamed);
  t.strictSame(listServices(shop), ["jobs", "web"]);
});

t.test("a running migration is neither pruned nor replaced", async (t) => {
  await using shop = await SyncedCluster.start();
  const job = "deploy: {mode: replicated-job}";
  const volume = 'volumes: ["data:/data"]';
  await commit(shop, { web: `web:1 ${afterMigration}`, migrate: `job:hangs ${volume}` });
  for (const _ of ["deploys", "prunes"]) await commit(shop, { web: "web:1" });
  t.strictSame(listServices(shop), ["migrate", "web"]);
  await t.rejects(commit(shop, { web: "web:1", successor: `job:2 ${job}, ${volume}` }), {
    code: "conflict",
    reason: "migration_running",
  });
});

t.test("after a restore, a sync starts no finished job", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  const services = { web: `web:1 ${afterMigration}`, migrate: "job:1" };
  const countRuns = () =>
    cluster.commands
      .flatMap(({ create }) => create)
      .filter(({ service }) => service === serviceKey("shop", "migrate")).length;
  await commit(shop, services);
  t.equal(countRuns(), 1);
  shop.restoreInventory();
  const { specs } = listSpecsToSave(cluster.state);
  const finished = selectFinished(specs, listFinishedServices(cluster.state, specs));
  cluster.submit({ kind: "remove_services", services: [...cluster.state.services.keys()] });
  cluster.submit({ kind: "put_services", specs, finished, nowMs: cluster.now });
  shop.kube.run(60_000);
  t.strictSame(await sync(shop, project(services), { corrects: "all" }), []);
  shop.kube.run(60_000);
  t.equal(countRuns(), 1);
});

t.test("after a restore, what went back is not healed, and joins the next commit", async (t) => {
  await using shop = await SyncedCluster.start();
  const second = { ...broken, web: `web:fails ${afterMigration}`, migrate: "job:fails" };
  await commit(shop, first);
  await commit(shop, second);
  restore(shop);
  t.strictSame(await sync(shop, project(second), { corrects: "modified" }), []);
  t.strictSame(imagesOf(shop), oldSide);
  await commit(shop, { ...second, web: `web:3 ${afterMigration}`, migrate: "job:3" });
  t.strictSame(imagesOf(shop), ["cache:2", "job:3", "report:2", "web:3", "worker:2"]);
  t.strictSame(shop.drift, []);
});

const routed = (path: string) => `x-ingress: [{host: shop.test, path: ${path}, port: 80}]`;
const routesOf = ({ kube }: SyncedCluster) =>
  [...kube.cluster.state.services.values()].flatMap(({ spec }) =>
    spec.ingress.map(({ path }) => `${spec.name} ${path}`),
  );

t.test("self-healing does not deploy the settings of a commit that went back", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, { ...first, worker: `worker:1 ${routed("/old")}` });
  const second = { web: "web:fails", worker: `worker:1 ${routed("/new")}` };
  await commit(shop, second);
  t.strictSame(await sync(shop, project(second), { corrects: "modified" }), []);
  t.strictSame(routesOf(shop), ["worker /old"]);
  await commit(shop, { ...second, web: "web:3" });
  t.strictSame(routesOf(shop), ["worker /new"]);
});

t.test(
  "a renamed service returns after a failure or rollback, until the next commit",
  async (t) => {
    await using shop = await SyncedCluster.start();
    const { cluster } = shop.kube;
    await commit(shop, { web: `web:1 ${routed("/")}`, worker: "worker:1" });
    await commit(shop, { app: `app:fails ${routed("/")}` });
    t.strictSame(imagesOf(shop), ["app:fails halted", "web:1", "worker:1"]);
    t.strictSame(routesOf(shop), ["web /"]);
    for (const _ of ["deploys", "repeats"]) await commit(shop, { app: `app:2 ${routed("/")}` });
    t.strictSame(imagesOf(shop), ["app:2"]);
    const plan = planRollback(cluster.state, { namespace: "shop", nowMs: cluster.now });
    assert(plan.kind === "ready" && plan.command !== undefined, "the project can go back");
    cluster.submit(plan.command);
    shop.kube.run(60_000);
    t.strictSame(imagesOf(shop), ["app:2 halted", "web:1", "worker:1"]);
    await commit(shop, { app: `app:3 ${routed("/")}` });
    t.strictSame(imagesOf(shop), ["app:3"]);
  },
);

t.test("a revert keeps the service that the commit before it was removing", async (t) => {
  await using shop = await SyncedCluster.start();
  const old = { web: `web:1 ${routed("/")}`, worker: "worker:1" };
  await commit(shop, old);
  await sync(shop, project({ app: `app:hangs ${routed("/")}` }));
  await commit(shop, old);
  t.strictSame(imagesOf(shop), ["web:1", "worker:1"]);
  t.strictSame(routesOf(shop), ["web /"]);
});

for (const image of ["extra:1", "extra:2"]) {
  t.test(`a service that was left out, and whose removal failed, starts as ${image}`, async (t) => {
    await using shop = await SyncedCluster.start();
    await commit(shop, first);
    await commit(shop, { web: "web:fails", worker: "worker:1", extra: "extra:1" });
    await commit(shop, { web: "web:1", worker: "worker:fails" });
    await commit(shop, { ...first, extra: image });
    t.strictSame(imagesOf(shop), [image, "web:1", "worker:1"]);
  });
}

t.test("an orphan of a release that could not go back does not hold up pruning", async (t) => {
  await using shop = await SyncedCluster.start();
  await commit(shop, { web: "web:1", old: "old:fails" });
  await commit(shop, { web: "web:1", extra: "extra:fails" });
  t.strictSame(outcomesOf(shop), ["failed", "failed"]);
  await commit(shop, { web: "web:1" });
  t.strictSame(imagesOf(shop), ["web:1"]);
});

function restore(shop: SyncedCluster): void {
  const { cluster } = shop.kube;
  shop.restoreInventory();
  const { specs } = listSpecsToSave(cluster.state);
  cluster.submit({ kind: "remove_services", services: [...cluster.state.services.keys()] });
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
  shop.kube.run(60_000);
}

t.test("after a restore, a service that was left out outlasts further failures", async (t) => {
  await using shop = await SyncedCluster.start();
  const withExtra = { ...first, extra: "extra:1" };
  await commit(shop, first);
  await commit(shop, { ...withExtra, web: "web:fails" });
  restore(shop);
  await commit(shop, { ...withExtra, worker: "worker:fails" });
  await commit(shop, { ...first, web: "web:fails" });
  await commit(shop, withExtra);
  t.strictSame(imagesOf(shop), ["extra:1", "web:1", "worker:1"]);
});

for (const [name, commits] of Object.entries({
  "went back": [broken],
  "went back, and whose removal failed": [broken, { web: "web:fails" }],
})) {
  t.test(`after a restore, a commit prunes the services that ${name}`, async (t) => {
    await using shop = await SyncedCluster.start();
    for (const services of [first, ...commits]) await commit(shop, services);
    restore(shop);
    await commit(shop, { web: "web:3" });
    t.strictSame(imagesOf(shop), ["web:3"]);
  });
}
