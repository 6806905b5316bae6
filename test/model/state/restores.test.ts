// Which records of restores the state machine accepts, and what they do to services.

import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { isHalted } from "../../../src/model/spec/service-queries.ts";
import type { Restore } from "../../../src/model/state/backups/restore-record.ts";
import { listSpecsToSave } from "../../../src/model/state/releases/saved-specs.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { restoreOf } from "./restore-records.ts";

const report = serviceKey("shop", "report");

function arrange() {
  const world = new FakeCluster(["n1"], {
    behaviourOf: (_image, task) => (task.run === undefined ? "serves" : "completes"),
  });
  const { services: specs } = parseValid(`name: shop
services:
  db: {image: postgres, volumes: ["data:/var/lib/postgresql/data"]}
  web: {image: web}
  report: {image: report, x-schedule: "@yearly"}
volumes: {data: {}}`);
  world.submit({ kind: "put_services", specs, nowMs: world.now });
  return {
    world,
    record: (restore: Restore, more: { readonly hasEnded?: true } = {}) =>
      world.submit({ kind: "record_restore", restore, ...more, nowMs: world.now }),
    listHalted: () =>
      [...world.state.services].filter(([, { spec }]) => isHalted(spec)).map(([key]) => key),
  };
}

t.test("a restore is refused while another has one of its volumes or services", async (t) => {
  const { world, record } = arrange();
  const shop: Restore = { ...restoreOf("shop"), phase: "replacing" };
  const blog = restoreOf("blog");
  record(restoreOf("shop"));
  record(shop);
  for (const [what, shared] of Object.entries({
    volume: { data: [...blog.data, ...shop.data] },
    database: { databases: shop.databases },
    client: { clients: shop.clients },
    "database that is its client": { clients: shop.databases },
  }))
    t.throws(() => record({ ...blog, ...shared }), /restore of shop_data has not finished/, what);
  record(blog);
  t.strictSame(
    world.state.restores,
    [{ ...shop, begunAtMs: world.now }, blog],
    "unrelated restores run side by side",
  );
});

t.test("of two downloads with a common client, only one can begin", async (t) => {
  const { world, record } = arrange();
  const shop = restoreOf("shop");
  const blog = { ...restoreOf("blog"), clients: shop.clients };
  record(shop);
  record(blog);
  record({ ...shop, phase: "replacing" });
  t.throws(() => record({ ...blog, phase: "replacing" }), /restore of shop_data has not finished/);
  record(blog, { hasEnded: true });
  t.equal(world.state.restores?.length, 1);
});

t.test("a command that has read a restore before it began cannot remove it", async (t) => {
  const { record } = arrange();
  const restore = restoreOf("shop");
  record(restore);
  record({ ...restore, phase: "replacing" });
  t.throws(() => record(restore, { hasEnded: true }), /taken over/);
  t.throws(() => record({ ...restore, attempt: 2 }), /taken over/);
});

t.test("a client stays stopped only if it was stopped when the restore began", async (t) => {
  const { world, record, listHalted } = arrange();
  const web = serviceKey("shop", "web");
  const restore: Restore = {
    ...restoreOf("shop"),
    clients: [{ key: web, staysStopped: true }, { key: report }],
  };
  record(restore);
  world.submit({ kind: "suspend_schedule", service: report, isSuspended: true, nowMs: world.now });
  record({ ...restore, phase: "replacing" });
  record({ ...restore, phase: "ending" }, { hasEnded: true });
  t.strictSame(listHalted(), [report]);
});

t.test("a command that was taken over can neither advance nor end the restore", async (t) => {
  const { world, record, listHalted } = arrange();
  const first = restoreOf("shop");
  const second: Restore = { ...first, attempt: 2, phase: "replacing" };
  record(first);
  record(second);
  t.throws(() => record({ ...first, phase: "starting" }), /taken over/);
  t.throws(() => record(first, { hasEnded: true }), /taken over/);
  t.strictSame(world.state.restores, [{ ...second, begunAtMs: world.now }]);
  t.strictSame(listHalted().sort(), ["shop/db", "shop/web"]);
});

t.test("a late step does not bring back a restore that has ended", async (t) => {
  const { world, record, listHalted } = arrange();
  const restore = restoreOf("shop");
  record(restore);
  record(restore, { hasEnded: true });
  t.throws(() => record({ ...restore, phase: "replacing" }), /taken over/);
  t.strictSame([world.state.restores, listHalted()], [undefined, []]);
});

t.test("a restore ends although one of its clients was removed", async (t) => {
  const { world, record, listHalted } = arrange();
  const restore = restoreOf("shop");
  record(restore);
  record({ ...restore, phase: "replacing" });
  world.submit({ kind: "remove_services", services: [serviceKey("shop", "web")] });
  record({ ...restore, phase: "ending" }, { hasEnded: true });
  t.strictSame([world.state.restores, listHalted()], [undefined, []]);
});

t.test("a backup of the state has the stops of users, and not those of a restore", async (t) => {
  const { world, record, listHalted } = arrange();
  const web = serviceKey("shop", "web");
  const restore = { ...restoreOf("shop"), clients: [{ key: web }, { key: report }] };
  const listSaved = () =>
    listSpecsToSave(world.state)
      .specs.filter(isHalted)
      .map(({ name }) => name);
  record(restore);
  record({ ...restore, phase: "replacing" });
  t.strictSame([listHalted().length, listSaved()], [3, []]);
  world.submit({ kind: "steer_service", service: web, action: "stop", nowMs: world.now });
  t.strictSame(listSaved(), ["web"]);
});

t.test("deleting the volume ends its restore", async (t) => {
  const { world, record, listHalted } = arrange();
  world.run(10_000, undefined, 1_000);
  const restore = restoreOf("shop");
  record(restore);
  record({ ...restore, phase: "replacing" });
  world.submit({ kind: "remove_services", services: [serviceKey("shop", "db")] });
  world.run(30_000, undefined, 1_000);
  t.strictSame(listHalted(), ["shop/web"], "the volume may still be half restored");
  world.submit({ kind: "forget_volume", volume: "shop_data", nodeId: nodeId("n1") });
  t.strictSame([world.state.restores, listHalted()], [undefined, []]);
});

t.test("at most 100 restores are unfinished, and those can still end", async (t) => {
  const { record } = arrange();
  for (let number = 1; number <= 100; number += 1) record(restoreOf(`shop${number}`));
  t.throws(() => record(restoreOf("blog")), /100 restores are unfinished/);
  record(restoreOf("shop1"), { hasEnded: true });
  t.doesNotThrow(() => record(restoreOf("blog")));
});

t.test("a restore ends the active run of a scheduled client, and keeps its history", async (t) => {
  const { world, record } = arrange();
  const trigger = () => world.submit({ kind: "trigger_job", service: report, nowMs: world.now });
  const listRuns = () =>
    world.state.services.get(report)?.runs?.map((run) => (run.isDeleted ? "deleted" : run.state));
  trigger();
  world.run(10_000, undefined, 1_000);
  trigger();
  const restore = { ...restoreOf("shop"), clients: [{ key: report }] };
  record(restore);
  t.strictSame(listRuns(), ["succeeded", "active"], "a download stops nothing");
  record({ ...restore, phase: "replacing" });
  t.strictSame(listRuns(), ["succeeded", "deleted"]);
  t.ok(world.state.services.get(report)?.spec.schedule?.isSuspended, "no other run begins");
});

t.test("the image that has run on a database's files returns with them", async (t) => {
  for (const isReverted of [true, false]) {
    const { world, record } = arrange();
    const findRecord = () => world.state.storage?.get("shop_data")?.locations[0]?.database;
    world.run(10_000, undefined, 1_000);
    const before = findRecord();
    t.match(before, { use: { image: "postgres" } });
    const restore = restoreOf("shop");
    record(restore);
    record({ ...restore, phase: "replacing" });
    const home = nodeId("n1");
    const lock = {
      id: "1",
      holder: home,
      volumes: ["shop_data"],
      nodes: [home],
      purpose: "filled",
    };
    world.submit({ kind: "lock_volumes", lock });
    world.submit({ kind: "unlock_volumes", id: "1", home });
    record({ ...restore, phase: "ending", ...(isReverted && { isReverted }) }, { hasEnded: true });
    t.strictSame(findRecord(), isReverted ? before : { service: "shop/db" });
  }
});

t.test("only an undo changes the recorded image as it begins, and only on its node", async (t) => {
  const use = { image: "postgres:16", taskId: taskId("earlier"), earlierImages: [] };
  for (const [undoes, node, image] of [
    [undefined, "n1", "postgres"],
    ["first", "n1", "postgres:16"],
    ["first", "n2", "postgres"],
  ] as const) {
    const { world, record } = arrange();
    world.run(10_000, undefined, 1_000);
    const replaced = { id: "first", volume: "shop_data", node, slot: 1, atMs: 0, untilMs: 1, use };
    world.state = { ...world.state, replacedData: [replaced] };
    const restore = { ...restoreOf("shop", { node }), ...(undoes && { undoes }) };
    record(restore);
    record({ ...restore, phase: "replacing" });
    const { database } = world.state.storage?.get("shop_data")?.locations[0] ?? {};
    t.equal(database?.use?.image, image, `${undoes ? "an undo" : "a restore"} on ${node}`);
  }
});
