import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { TokenScope } from "../../../src/api/server/rbac/scope.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { describeKeptStorage } from "../../../src/cli/output/format-kept-storage.ts";
import {
  describeDeletion,
  planProjectDeletion,
  planPrune,
  withoutStandbys,
} from "../../../src/features/volumes/deletion.ts";
import { stagingLabel } from "../../../src/model/spec/storage/pool-names.ts";
import { template } from "../../builders.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { mount, one, operationsOn, tarOf } from "./operations.ts";
import { createPoolFixture, snapshot } from "./pool-fixture.ts";

const pending = { code: "storage_pending" };
const user = { containerId: "1", name: "web", isOwn: true, target: "/at/data", labels: {} };

t.test("a plain volume awaits an imminent conversion, but not a late or failed one", async (t) => {
  const { start, time, beginConversion, change, operation } = await createPoolFixture(t);
  await t.rejects(start(), pending);
  time.skippedMs = 20_000;
  t.equal((await start()).template.mounts[0]?.source, "data");
  time.skippedMs = 0;
  beginConversion();
  await t.rejects(start(), pending);
  change({ kind: "abort", operation: operation(), error: "The disk is full." });
  t.equal((await start()).template.mounts[0]?.source, "data");
});

t.test("a new protected volume is never created plain, and says why it has no pool", async (t) => {
  const fixture = await createPoolFixture(t);
  const { a, world, start, time, pool, signal, change, operation } = fixture;
  world.submit({ kind: "forget_volume", volume: "data", nodeId: a.id });
  await a.store.remove("data", { signal });
  fixture.beginConversion();
  await t.rejects(start(), pending);
  time.skippedMs = 20_000;
  await t.rejects(start(), pending);
  t.match((await fixture.waitForEvents(1))[0], /^VolumeNotReady/);
  const host = await a.loadReplicationHost();
  t.equal(await host.findPlainVolume("data", { signal }), undefined);
  pool.orphans.push({ group: "old", volumes: ["data"], sizeBytes: 1, newestAtMs: 0 });
  await t.rejects(host.findPlainVolume("data", { signal }), /skein-pool-old/);
  change({ kind: "abort", operation: operation(), error: "The disk is full." });
  await t.rejects(start(), /was not created. The disk is full/);
  t.strictSame(await a.store.list({ signal }), []);
});

t.test("a task mounts the pool, and no container of an earlier epoch is restarted", async (t) => {
  const { a, live, start, convert, change, finishOperation } = await createPoolFixture(t);
  convert();
  const [{ source = "", driver } = mount("")] = (await start()).template.mounts;
  t.strictSame(driver?.options, { type: "none", o: "bind", device: live });
  const reuse = async (volume: string) => {
    a.store.users = async () => [{ ...user, volume, isRunning: false }];
    return (await start({ reuseId: "1" })).reuseId;
  };
  t.strictSame([await reuse(source), await reuse("data")], ["1", undefined]);
  change({ kind: "begin", request: { kind: "restore", to: a.id, snapshot } });
  finishOperation();
  t.equal(await reuse(source), undefined);
  const inheriting = { template: template(), volumesFrom: [{ containerId: "1", readOnly: false }] };
  await t.rejects(start(inheriting), /volumes_from would take an outdated copy/);
});

t.test("any running container is a writer, and so is a silent engine", async (t) => {
  const { a, start, convert, signal } = await createPoolFixture(t);
  convert();
  const binding = (await start()).template.mounts[0]?.source ?? "";
  const host = await a.loadReplicationHost();
  for (const [volume, isRunning, expected] of [
    [binding, true, true],
    ["data", true, true],
    [binding, false, false],
    ["other", true, false],
  ] as const) {
    a.store.users = async () => [{ ...user, volume, isRunning, isOwn: false }];
    t.equal(await host.hasWriters(["data"], { signal }), expected);
  }
  a.store.users = () => Promise.reject(new Error("no response"));
  t.ok(await host.hasWriters(["data"], { signal }));
});

t.test("a binding that the engine refuses to remove does not hold up the next epoch", async (t) => {
  const { a, start, convert, signal } = await createPoolFixture(t);
  convert();
  await start();
  const removals = t.capture(a.store, "remove", () =>
    Promise.reject(new Error("volume has active mounts")),
  );
  await t.resolves((await a.loadReplicationHost()).releaseVolumes("g", ["data"], { signal }));
  t.equal(removals().length, 1);
});

t.test("a pool that is not mounted yet is not lost, but a damaged one is", async (t) => {
  const { api, world, pool, start, convert } = await createPoolFixture(t);
  convert();
  pool.epoch = undefined;
  await t.rejects(start(), pending);
  t.equal((await api.list())[0]?.status, "used");
  Object.assign(pool, { epoch: 1, damage: "It is read-only." });
  await t.rejects(start(), /has disappeared from a/);
  t.equal(world.state.storage?.get("data")?.locations[0]?.lost, "missing");
});

t.test("an interrupted fill keeps a snapshot, and blocks the volume until a restore", async (t) => {
  const { a, live, pool, start, convert, change, finishOperation, signal } =
    await createPoolFixture(t);
  convert();
  const host = await a.loadReplicationHost();
  const request = { volume: "data", purpose: "restored", replace: true, sizeBytes: 7 };
  const write = async (path: string) => writeFileSync(join(path, "new"), "");
  await t.rejects(a.fillVolume({ ...request, replace: false }, write, { signal }), /add --replace/);
  await t.rejects(
    a.fillVolume(request, () => Promise.reject(new Error("cut")), { signal }),
    /cut/,
  );
  t.strictSame(pool.calls, ["reserve 7", "hold old"]);
  t.ok(await host.isIncomplete("data", { signal }));
  await t.rejects(start(), /is incomplete/);
  change({ kind: "begin", request: { kind: "restore", to: a.id, snapshot } });
  finishOperation();
  await t.resolves(start());
  await a.fillVolume(request, write, { signal });
  t.strictSame([readdirSync(live), await host.isIncomplete("data", { signal })], [["new"], false]);
});

t.test("commands read a snapshot, and refuse to treat a standby as the data", async (t) => {
  const { api, c, pool, convert, signal } = await createPoolFixture(t);
  convert();
  t.strictSame([(await api.export()).at(-1)?.services, pool.calls], [[], ["unpin"]]);
  await t.rejects(api.export({ node: "b" }), /is a standby/);
  await t.rejects(api.remove("b"), /is a standby/);
  await t.rejects(api.import(await tarOf({ file: "" }), { node: "b" }), /on its primary a/);
  await t.rejects(api.copy({ to: "c" }), /skein volume move data --to c/);
  const body = { name: "data", node: "b", from: "a" };
  await t.rejects(
    c.handlers.adoptStorage.handle({ params: {}, query: {}, body, author: "test", signal }),
    /is in a pool/,
  );
});

t.test("prune spares pools, and a removal reaches a primary that is down", async (t) => {
  const fixture = await createPoolFixture(t);
  const { api, world, settle, pool, group, convert } = fixture;
  convert();
  pool.orphans.push({ group: "old", volumes: ["logs"], sizeBytes: 1, newestAtMs: 0 });
  world.submit({ kind: "remove_services", services: [web] });
  settle();
  const views = await api.list();
  t.strictSame(
    views.map(({ name, node, status }) => `${name} ${node} ${status}`),
    ["data a unused", "data b standby", "data.before-pool a left", "skein-pool-old a left"],
  );
  t.strictSame(
    planPrune(views, { isUnattended: false }).deleted.map(({ name }) => name),
    ["data.before-pool"],
  );
  t.strictSame(planPrune(views.slice(1), { isUnattended: false }).deleted, []);
  const project = {
    namespace: "shop",
    services: [web],
    declares: (name: string) => name === "data",
  };
  t.strictSame(
    planProjectDeletion(withoutStandbys(views), project).deleted.map((view) =>
      describeDeletion(view, views),
    ),
    ["the data of volume data on a, with all its snapshots and its copies on b"],
  );
  await operationsOn(fixture, "skein-pool-old").remove("a");
  t.strictSame(pool.calls, ["remove old"]);
  world.setMember("a", "failed");
  settle();
  await api.remove("a");
  t.strictSame(group().retired, ["a", "b"]);
});

t.test("no task starts on the original once the volume has left its pool", async (t) => {
  const { a, world, settle, start, convert } = await createPoolFixture(t);
  convert();
  await start();
  world.put({ mode: one, template: template({ mounts: [mount("data")] }) });
  world.submit({ kind: "reset_storage", name: "data", nodes: [a.id] });
  world.submit({ kind: "adopt_storage", name: "data", nodeId: a.id });
  settle();
  await t.rejects(start(), /has disappeared from a/);
});

t.test("a deploy token reaches neither a pool nor another namespace's original", async (t) => {
  const { c, world, signal } = await createPoolFixture(t);
  world.put({
    namespace: "shop_old",
    mode: one,
    template: template({ mounts: [mount("shop_old_data")] }),
  });
  const authorize = (namespace: string, volume: string) => () => {
    const scope = new TokenScope({ role: "deploy", namespaces: [namespace] }, {
      state: world.state,
    } as ClusterFacts);
    const { permission } = c.handlers.exportVolume;
    if ("authorize" in permission)
      permission.authorize(
        { params: { volume }, query: {}, body: {}, author: "test", signal },
        scope,
      );
  };
  t.doesNotThrow(authorize("shop_old", "shop_old_data.before-pool"));
  t.throws(authorize("shop", "shop_old_data.before-pool"), /It has another owner/);
  t.throws(authorize("skein-pool-shop", "skein-pool-shop_1"), /admin role/);
});

t.test("a volume that a foreign container is using is not converted", async (t) => {
  const { a, signal } = await createPoolFixture(t);
  a.store.users = async () => [{ ...user, volume: "data", isRunning: true, isOwn: false }];
  const host = await a.loadReplicationHost();
  await t.rejects(host.findPlainVolume("data", { signal }), /on a is using it/);
});

t.test("the copy of an aborted unpooling is superseded before a task writes", async (t) => {
  const { a, world, live, start, convert, change, operation, signal } = await createPoolFixture(t);
  convert();
  await start();
  world.put({ mode: one, template: template({ mounts: [mount("data")] }) });
  change({ kind: "begin", request: { kind: "unpool" } });
  change({ kind: "stop", operation: operation() });
  const host = await a.loadReplicationHost();
  await host.fillPlainVolume("data", { id: "1", directory: live }, { signal });
  t.notOk((await a.store.find("data", { signal }))?.isSuperseded);
  change({ kind: "abort", operation: operation(), error: "A user aborted it." });
  await start();
  t.ok((await a.store.find("data", { signal }))?.isSuperseded);
});

t.test("removing an original leaves a placeholder for its name", async (t) => {
  const fixture = await createPoolFixture(t);
  fixture.convert();
  await operationsOn(fixture, "data.before-pool").remove("a");
  t.ok(fixture.a.placeholders.has("data"));
});

t.test("a restored backup leaves no original once it is in the pool", async (t) => {
  const { a, convert, signal } = await createPoolFixture(t);
  await a.store.remove("data", { signal });
  await a.store.create({ name: "data", labels: { [stagingLabel]: "" } }, { signal });
  const removed = Promise.withResolvers<string>();
  a.store.remove = async (name) => removed.resolve(name);
  convert();
  await a.loadReplicationHost();
  t.equal(await removed.promise, "data");
});

t.test("down says how Compose gets the data of a pooled volume", async (t) => {
  const { api, convert } = await createPoolFixture(t);
  convert();
  const volumes = [{ volume: "data", nodes: ["a"] }];
  const removal = { index: 1, removed: [], volumes, unnamedVolumesOn: [], isFromCompose: true };
  const text = describeKeptStorage([removal], volumes, await api.list());
  t.match(text, /skein volume unpool data\n.* on a: docker compose up/);
  t.notMatch(text, "outdated");
});
