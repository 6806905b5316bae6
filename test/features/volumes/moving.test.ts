import t from "tap";
import { showRemoved } from "../../../src/cli/commands/cluster/namespace.ts";
import { formatStrandedData } from "../../../src/cli/output/stranded-data.ts";
import { planPrune } from "../../../src/features/volumes/deletion.ts";
import { neededVolumesOn, storageLeftOn } from "../../../src/model/state/index.ts";
import { task, template } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { mount, one, operationsOn, type VolumeFixture } from "./operations.ts";
import { archiveOf, createVolumeFixture } from "./volume-fixture.ts";

/** Adds an anonymous volume as if adopted from Compose: only the record identifies its service. */
async function addAnonymous({ a, world, settle, signal }: VolumeFixture) {
  await a.store.create({ name: "anon" }, { signal });
  a.files.set("anon", await archiveOf("sessions"));
  const [{ id } = task()] = world.running();
  const imageVolumes = [{ name: "anon", container: "", target: "/tmp" }];
  world.setStatus(id, { holdsVolumes: true });
  world.submit({
    kind: "claim_storage",
    taskId: id,
    claims: [{ name: web, hasData: true, imageVolumes }],
  });
  settle();
}

function addPath({ a, world, settle }: VolumeFixture, { readOnly = false } = {}) {
  a.paths.add("/srv/files");
  world.put({
    mode: one,
    template: template({ mounts: [mount("data"), mount("/srv/files", readOnly)] }),
  });
  settle();
  settle();
}

function takeDown({ world, settle }: VolumeFixture) {
  world.submit({ kind: "remove_services", services: [web] });
  settle();
}

const statuses = async (fixture: VolumeFixture) =>
  (await operationsOn(fixture).list()).map(({ name, node, status }) => `${name} ${node} ${status}`);

t.test("a copy takes anonymous volumes along", async (t) => {
  const fixture = await createVolumeFixture(t);
  await addAnonymous(fixture);
  await t.rejects(operationsOn(fixture, "anon").remove("a"), /used by shop\/web/);
  await operationsOn(fixture).copy();
  t.strictSame(fixture.world.perNode(), { b: 1 });
  t.strictSame(await statuses(fixture), [
    "anon a left",
    "anon b used",
    "data a left",
    "data b used",
  ]);
});

t.test("--leave-unnamed releases the task from its anonymous volumes", async (t) => {
  const fixture = await createVolumeFixture(t);
  await addAnonymous(fixture);
  await operationsOn(fixture).copy({ leaveUnnamed: true });
  t.strictSame([fixture.world.perNode(), [...fixture.b.files.keys()]], [{ b: 1 }, ["data"]]);
});

t.test("a service with only anonymous volumes leaves a draining node by a copy", async (t) => {
  const fixture = await createVolumeFixture(t, { template: template() });
  const { b, world, settle } = fixture;
  await addAnonymous(fixture);
  world.drain("a");
  settle();
  t.strictSame(world.perNode(), { a: 1 });
  b.hooks.onWrite = async (archive) => {
    t.strictSame(world.perNode(), {}, "it is stopped meanwhile");
    return archive;
  };
  await operationsOn(fixture, "anon").copy();
  t.strictSame(world.perNode(), { b: 1 });
});

t.test("the storage of a service that is down moves together", async (t) => {
  const fixture = await createVolumeFixture(t);
  await addAnonymous(fixture);
  takeDown(fixture);
  await operationsOn(fixture).copy();
  t.match(String(fixture.b.files.get("anon")), "sessions");
  t.strictSame(storageLeftOn(fixture.world.state, [fixture.a.id]), []);
});

t.test("a copy is refused until the task's host path has moved", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { a, b, world, settle } = fixture;
  addPath(fixture);
  b.paths.add("/srv/files");
  await t.rejects(operationsOn(fixture).copy(), /volume adopt \/srv\/files --node b --from a$/);
  world.submit({ kind: "adopt_storage", name: "/srv/files", nodeId: b.id, from: a.id });
  settle();
  await operationsOn(fixture).copy();
  t.strictSame(world.perNode(), { b: 1 });
});

t.test("a copy is refused if the target lacks a read-only host path", async (t) => {
  const fixture = await createVolumeFixture(t);
  addPath(fixture, { readOnly: true });
  await t.rejects(operationsOn(fixture).copy(), /\/srv\/files, which b does not have/);
});

t.test("removing a node names all data on it, also that of services that are down", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { a, world, settle } = fixture;
  addPath(fixture);
  await addAnonymous(fixture);
  const text = () => formatStrandedData({ name: "a", storage: storageLeftOn(world.state, [a.id]) });
  t.match(
    text(),
    /^the data in \/srv\/files .*\n.*of volume data .*shop\/web will wait.*\n.*anonymous volumes of shop\/web .*reset shop\/web\n$/,
  );
  takeDown(fixture);
  t.strictSame(neededVolumesOn(world.state, [a.id]), []);
  t.match(text(), /of volume data stays behind on a: no service uses it now/);
  world.submit({ kind: "remove_node", nodeId: a.id });
  settle();
  t.strictSame((await statuses(fixture)).sort(), ["anon a lost", "data a lost"]);
});

t.test(
  "prune spares the copy from before a reset, while the service runs on new data",
  async (t) => {
    const fixture = await createVolumeFixture(t);
    const { a, b, world, settle } = fixture;
    await b.store.create({ name: "data" }, fixture);
    world.disks.set("a:data", {});
    world.submit({ kind: "reset_storage", name: "data", nodes: [a.id] });
    settle();
    settle();
    t.strictSame(await statuses(fixture), ["data a left", "data b used"]);
    t.strictSame(
      planPrune(await operationsOn(fixture).list(), { isUnattended: false }).deleted,
      [],
    );
  },
);

t.test("an unattended prune spares synced folders, also those without a record", async (t) => {
  const fixture = await createVolumeFixture(t);
  takeDown(fixture);
  for (const name of ["files", "shop_data-0a1b2c3d"])
    await fixture.a.store.create({ name }, fixture);
  fixture.world.submit({
    kind: "adopt_storage",
    name: "files",
    nodeId: fixture.a.id,
    storageKind: "synced",
  });
  fixture.settle();
  const views = await operationsOn(fixture).list();
  const deleted = (isUnattended: boolean) =>
    planPrune(views, { isUnattended }).deleted.map(({ name }) => name);
  t.strictSame(deleted(true), ["data"]);
  t.strictSame(deleted(false), ["data", "files", "shop_data-0a1b2c3d"]);
});

t.test(
  "an anonymous volume from before a reset is spared by prune, and can be removed",
  async (t) => {
    const fixture = await createVolumeFixture(t, { template: template() });
    const { a, world, settle } = fixture;
    await a.store.create({ name: "anon", labels: { "skein.service": web } }, fixture);
    await addAnonymous(fixture);
    world.submit({ kind: "reset_storage", name: web, nodes: [a.id] });
    settle();
    const { spared } = planPrune(await operationsOn(fixture).list(), { isUnattended: false });
    t.strictSame(
      spared.map(({ volume }) => volume.name),
      ["anon"],
    );
    await t.resolves(operationsOn(fixture, "anon").remove("a"));
  },
);

/** Moves the data to b. A stopped Compose container still mounts the original. */
async function moveFromCompose(fixture: VolumeFixture) {
  await operationsOn(fixture).copy();
  const user = {
    volume: "data",
    name: "shop-web-1",
    containerId: "c",
    isOwn: false,
    isRunning: false,
  };
  Object.assign(fixture.a.store, { users: async () => [user] });
}

t.test("a copy onto a volume of another container is refused before tasks stop", async (t) => {
  const fixture = await createVolumeFixture(t);
  await moveFromCompose(fixture);
  const before = fixture.world.state;
  await t.rejects(operationsOn(fixture).copy({ from: "b", to: "a", replace: true }), {
    message: /^The container shop-web-1 on a mounts the volume data/,
  });
  t.equal(fixture.world.state.index, before.index);
});

t.test("down distinguishes the current data from the copy that Compose mounts", async (t) => {
  const fixture = await createVolumeFixture(t);
  await moveFromCompose(fixture);
  takeDown(fixture);
  const call = async () => ({ volumes: await operationsOn(fixture).list(), unanswered: [] });
  const output: string[] = [];
  const print = (text: string) => output.push(text);
  const volumes = [{ volume: "data", nodes: ["a", "b"] }];
  await showRemoved(quietSession({ call } as never, { print, note: print }), [
    { index: 1, removed: [], volumes, unnamedVolumesOn: [], isFromCompose: true },
  ]);
  t.strictSame(output.join("").trimEnd().split("\n"), [
    "kept the data of volume data on b",
    "the copy of data on a is outdated",
    "To go back to Compose, run in the project's folder on b: docker compose up -d --force-recreate",
    "warning: on a, Compose would start with outdated data. To run it there, first:",
    "  Remove the containers that mount it: shop-web-1",
    "  skein volume copy data --from b --to a --replace",
  ]);
});
