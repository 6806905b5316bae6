// Which services a database's restore stops, which jobs it repeats, and who may ask for it.

import t from "tap";
import { listUsers, planMigrations } from "../../../src/features/backups/restore-plan/clients.ts";
import { findSourceVolume, findStore } from "../../../src/features/backups/restore-plan/members.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { locationsOfData } from "../../../src/model/state/backups/data-locations.ts";
import type { Restore } from "../../../src/model/state/backups/restore-record.ts";
import { type Service, serviceKeyOf } from "../../../src/model/state/index.ts";
import { AdmissionFixture, put, volume } from "../../api/server/admission/fixture.ts";
import { serviceSpec, template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const keysOf = (services: readonly Service[]) =>
  services.map(({ spec }) => serviceKeyOf(spec)).sort();
const db = 'db: {image: postgres, volumes: ["data:/var/lib/postgresql/data"]';

function deploy(...manifests: readonly string[]) {
  const world = new FakeCluster(["n1"], {
    behaviourOf: (image, task) => {
      if (image.endsWith(":bad")) return "fails";
      return task.run === undefined && image !== "seed" ? "serves" : "completes";
    },
  });
  for (const manifest of manifests)
    world.submit({ kind: "put_services", specs: parseValid(manifest).services, nowMs: world.now });
  world.run(30_000);
  const [location] = locationsOfData(world.state, "shop_data");
  const subject = { volume: "shop_data", location, backup: undefined, isAlone: false };
  const store = findStore(world.state, subject);
  assert(store, "db writes to the volume");
  return { world, store, users: listUsers(world.state, store) };
}

t.test("a service is a client if it may reach the database", async (t) => {
  const shop = `name: shop
services:
  ${db}, depends_on: [vault], networks: [default, shared]}
  vault: {image: vault}
  web: {image: web}
  cache: {image: redis}
  follower: {image: redis, environment: {SOURCE: db}}
  edge: {image: edge, networks: [front]}
  reader: {image: reader, networks: [front], volumes: ["data:/data:ro"]}
networks: {front: {}, shared: {name: shared}}
volumes: {data: {}}`;
  const other = `name: other
services:
  qualified: {image: app, environment: {URL: "postgres://db.shop.svc/orders"}}
  attached: {image: app, environment: {HOST: db}, networks: [shared]}
  silent: {image: app, networks: [shared]}
  unattached: {image: app, environment: {HOST: db, USER: shop}}
networks: {shared: {external: true}}`;
  t.strictSame(keysOf(deploy(shop, other).users), [
    "other/attached",
    "other/qualified",
    "shop/follower",
    "shop/reader",
    "shop/web",
  ]);
});

t.test("a service that has completed is not stopped, since a start would repeat it", async (t) => {
  const { users } = deploy(`name: shop
services:
  ${db}}
  web: {image: web}
  seed: {image: seed}
volumes: {data: {}}`);
  t.strictSame(keysOf(users), ["shop/web"]);
});

t.test("the other volumes of an application do not go back with its SQLite file", async (t) => {
  const { store } = deploy(`name: shop
services:
  app: {image: notes, volumes: ["data:/data", "uploads:/uploads"]}
volumes: {data: {}, uploads: {}}`);
  t.strictSame(
    store.members.flatMap(({ main, others }) => [main, ...others]).map(({ name }) => name),
    ["shop_data"],
  );
});

t.test("a copy reads the volume that the source mounts in the same place", async (t) => {
  const project = (name: string, volume: string) =>
    `name: ${name}\nservices: {${db}}}\nvolumes: {data: {name: ${volume}}}`;
  const { world, store } = deploy(project("shop", "shop_data"), project("live", "orders"));
  const [{ main }] = store.members;
  t.equal(findSourceVolume(world.state, main, "live"), "orders");
  t.equal(findSourceVolume(world.state, main, "removed"), "removed_data");
});

t.test("only the migrations that ran after the backup are repeated, in order", async (t) => {
  const { world, store, users } = deploy(`name: shop
services:
  ${db}, pre_start: [{command: convert}]}
  web: {image: web, depends_on: [db], pre_start: [{command: migrate}, {command: seed}]}
  import: {image: web, deploy: {mode: replicated-job}}
volumes: {data: {}}`);
  const plan = (sinceMs: number) => planMigrations(world.state, store, { sinceMs, users });
  t.strictSame(plan(0).repeated, [
    { key: "shop/web-pre-start-1" },
    { key: "shop/web-pre-start-2" },
  ]);
  t.strictSame(keysOf(plan(0).skipped), ["shop/import"], "nothing waits for it");
  t.strictSame(plan(world.now), { repeated: [], skipped: [] });
});

t.test("after a rollback, a migration is repeated if the deployed version needs it", async (t) => {
  const project = (tag: string) => `name: shop
services:
  ${db}}
  web: {image: "web:${tag}", depends_on: [db], pre_start: [{command: migrate}]}
volumes: {data: {}}`;
  const { world, store } = deploy(project("1"));
  const key = serviceKey("shop", "web-pre-start-1");
  const firstMs = world.now;
  world.submit({
    kind: "put_services",
    specs: parseValid(project("bad")).services,
    nowMs: world.now,
  });
  world.run(120_000);
  t.ok(world.state.services.get(key)?.revisions?.at(-1)?.skipsRun, "it has gone back");
  const users = listUsers(world.state, store);
  const plan = (sinceMs: number) => planMigrations(world.state, store, { sinceMs, users }).repeated;
  t.strictSame([plan(0), plan(firstMs)], [[{ key }], []]);
  world.submit({ kind: "trigger_job", service: key, nowMs: world.now });
  world.run(30_000);
  t.match(world.state.services.get(key)?.runs?.at(-1), { trigger: "manual", state: "succeeded" });
});

t.test(
  "a deploy token restores only what it owns, and loads no dump beside the host",
  async (t) => {
    const service = serviceKey("shop", "web");
    const data = {
      volume: "shop_data",
      node: "n1",
      service,
      slot: 1,
      source: "x",
      id: "1",
      atMs: 0,
    };
    const restore: Restore = {
      id: "r",
      attempt: 1,
      phase: "downloading",
      data: [data],
      databases: [{ key: service }],
      clients: [],
      migrations: [],
    };
    const record = (change: Partial<Restore>) =>
      ({ kind: "record_restore", restore: { ...restore, ...change }, nowMs: 1 }) as const;
    const mounts = [
      volume("shop_data"),
      { ...volume("/"), kind: "bind" as const, target: "/host" },
    ];
    const arrange = () =>
      new AdmissionFixture().admin(put(serviceSpec({ template: template({ mounts }) })));
    const foreignClient = { clients: [{ key: serviceKey("blog", "web") }] };
    t.equal(arrange().commit(record({})), "");
    t.match(arrange().commit(record(foreignClient)), /^forbidden/);
    t.match(arrange().commit(record({ data: [{ ...data, volume: "blog_data" }] })), /^forbidden/);
    const dump = { type: "postgres", file: "dump.sql" } as const;
    t.match(arrange().commit(record({ data: [{ ...data, dump }] })), /^forbidden.*load a dump/);
    const params = { volume: "shop_data" };
    for (const route of ["beginRestore", "advanceRestore", "runRestoreStep"] as const) {
      const begunByAdmin = arrange().admin(record(foreignClient));
      t.match(await begunByAdmin.request(route, { params, body: {} }), /^forbidden/, route);
    }
    const copy = { params: { volume: "blog_data" }, body: { as: "shop_data" } };
    t.match(await arrange().request("beginRestore", copy), /^forbidden/, "the source is foreign");
    for (const [from, as] of [
      ["blog", undefined],
      ["blog", "shop"],
      ["shop", "blog"],
    ] as const) {
      const project = { params: { volume: from }, body: { scope: "project", as } } as const;
      t.match(await arrange().request("beginRestore", project), /^forbidden/, `${from} as ${as}`);
    }
    const own = { params: { volume: "shop" }, body: { scope: "project" } } as const;
    t.match(
      await arrange()
        .admin(record({ ...foreignClient, scope: "shop" }))
        .request("beginRestore", own),
      /^forbidden/,
    );
    const elsewhere = { ...own, body: { ...own.body, from: "/mnt/other" } };
    t.match(await arrange().request("beginRestore", elsewhere), /Only an admin/);
    const replaced = { params: { volume: "blog_data", id: "r" } };
    t.match(await arrange().request("removeReplacedData", replaced), /^forbidden/);
  },
);
