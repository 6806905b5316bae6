import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import type { MountSpec } from "../../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../../builders.ts";
import { parseValid } from "../../../compose/parse.ts";
import { listServices, sync } from "./compose-project.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const service = (name: string, fields: Parameters<typeof template>[0] = {}) =>
  serviceSpec({ name, template: template(fields) });
const web = service("web");
const old = service("old");
const updated = service("web", { image: "web:2" });

t.test("a service is not pruned by a diff, a refused commit or with pruning off", async (t) => {
  await using shop = await SyncedCluster.start();
  await sync(shop, [web, old]);
  shop.kube.run();
  t.strictSame(await sync(shop, [web], { isDryRun: true }), ["prune service/old"]);
  await t.rejects(sync(shop, [service("web", { engine: { privileged: true } })]), /admin/);
  await sync(shop, [web], { prunes: false });
  t.strictSame(listServices(shop), ["old", "web"]);
  await sync(shop, [web]);
  t.strictSame(listServices(shop), ["web"]);
});

t.test("a diff has only the source's rights, and its error quotes no secret", async (t) => {
  await using shop = await SyncedCluster.start();
  await t.rejects(sync(shop, [{ ...web, namespace: "hunter2" }], { isDryRun: true }), {
    code: "forbidden",
    message: /not for "\*\*\*"/,
  });
});

t.test("a stop just before the write fails the sync, and outlasts the next", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  const key = serviceKey("shop", "web");
  await sync(shop, [web]);
  let writes = 0;
  shop.beforeWrite = () => {
    writes += 1;
    // The first write is that of the inventory.
    if (writes === 2)
      cluster.submit({ kind: "steer_service", service: key, action: "stop", nowMs: 0 });
  };
  await t.rejects(sync(shop, [updated]), { code: "conflict" });
  await sync(shop, [updated]);
  t.has(cluster.state.services.get(key)?.spec, { isStopped: true, template: { image: "web:2" } });
});

t.test("two sources share neither a service, nor a secret, nor a synced folder", async (t) => {
  await using shop = await SyncedCluster.start();
  const db = new SyncedCluster(shop.kube, "db");
  db.putSource({ namespace: "shop", url: "https://git.test/db" });
  const value = { kind: "secret", name: "shop_key" } as const;
  const body = { kind: "sealed", key: "", box: "" } as const;
  shop.kube.cluster.submit({ kind: "put_value", value, version: 1, body, nowMs: 0 });
  const values = [{ ...value, version: 1, target: "/key" }];
  const mounts: MountSpec[] = [
    {
      kind: "volume",
      source: "shop_files",
      target: "/files",
      readOnly: true,
      delivery: { path: "./files", pieces: [] },
    },
  ];
  await sync(shop, [service("web", { values, mounts })]);
  await t.rejects(sync(db, [updated]), /service\/web is managed by the source shop/);
  await t.rejects(sync(db, [service("db", { values })]), /secret shop_key .* by the source shop/);
  await t.rejects(sync(db, [service("db", { mounts })]), /mounts the same relative path/);
});

t.test("a changed service brings back the migration that was rolled back", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  const key = serviceKey("shop", "migrate");
  const project = (webImage: string, jobImage: string) =>
    parseValid(`
name: shop
services:
  migrate: {image: "${jobImage}"}
  web: {image: "${webImage}", depends_on: {migrate: {condition: service_completed_successfully}}}
`).services;
  const jobImage = () => cluster.state.services.get(key)?.spec.template.image;
  await sync(shop, project("web:1", "migrate:1"));
  await sync(shop, project("web:2", "migrate:2"));
  cluster.submit({ kind: "roll_back_service", service: key, revision: 1, nowMs: 0 });
  await sync(shop, project("web:2", "migrate:2"));
  t.equal(jobImage(), "migrate:1", "the rollback lasts while nothing changes");
  await sync(shop, project("web:3", "migrate:2"));
  t.equal(jobImage(), "migrate:2");
});

t.test("a commit cannot drop a password, and is warned of what bypasses it", async (t) => {
  await using shop = await SyncedCluster.start();
  const commit = (routes: readonly object[], ports: readonly string[] = []) => {
    const services = { web: { image: "web:1", "x-ingress": routes, ports } };
    return sync(shop, parseValid(JSON.stringify({ name: "shop", services })).services);
  };
  const open = { host: "shop.test", port: 80 };
  const guarded = { ...open, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] };
  await commit([guarded]);
  await t.rejects(commit([open]), /would open it to everyone/);
  await commit([guarded, { ...open, path: "/api" }], ["9000:80"]);
  t.match(shop.warnings.join(), "Port 9000/tcp of shop/web answers only this cluster");
  t.match(shop.warnings.join(), "shop.test/api bypasses the restrictions");
});

t.test("a commit that only adds or removes `restart: always` is deployed", async (t) => {
  await using shop = await SyncedCluster.start();
  const deploy = async (keys: string) => {
    await sync(shop, parseValid(`name: shop\nservices: {seed: {image: seed, ${keys}}}`).services);
    const seed = shop.kube.cluster.state.services.get(serviceKey("shop", "seed"));
    return [seed?.revision, seed?.spec.mayComplete];
  };
  t.strictSame(await deploy(""), [1, [""]]);
  t.strictSame(await deploy("restart: always"), [1, undefined]);
  t.strictSame(await deploy(""), [1, [""]]);
});

t.test("a commit runs an unchanged migration only if its database is new", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  const deploy = async (volume: string, image: string) => {
    const { services } = parseValid(`name: shop
services:
  db: {image: "db:1", volumes: ["${volume}:/data"], deploy: {labels: [skein.leave-data=shop_first]}}
  migrate: {image: "migrate:1", depends_on: [db]}
  web: {image: "${image}", depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {${volume}: {}}`);
    const diff = await sync(shop, services, { isDryRun: true });
    await sync(shop, services);
    shop.kube.run();
    const revision = cluster.state.services.get(serviceKey("shop", "migrate"))?.revision;
    return [revision, diff.some((line) => line.includes("service/migrate"))];
  };
  t.strictSame(await deploy("first", "web:1"), [1, true]);
  t.strictSame(await deploy("first", "web:2"), [1, false]);
  t.strictSame(await deploy("second", "web:2"), [2, true]);
  t.strictSame(await deploy("second", "web:2"), [2, false]);
});
