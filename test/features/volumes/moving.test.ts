import t from "tap";
import { showRemoved } from "../../../src/cli/commands/cluster/namespace.ts";
import { formatLeftData } from "../../../src/cli/output/left-data.ts";
import { planPrune } from "../../../src/features/volumes/deletion.ts";
import { neededVolumesOn, storageLeftOn } from "../../../src/model/state/index.ts";
import { task, template } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";
import { web } from "../../scheduler/world.ts";
import { mount, one, operationsOn, type Rig } from "./operations.ts";
import { archiveOf, volumeRig } from "./volume-rig.ts";

/** Adds an anonymous volume as if adopted from Compose: only the record identifies its service. */
async function addAnonymous({ a, world, settle, signal }: Rig) {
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

function addPath({ a, world, settle }: Rig, { readOnly = false } = {}) {
  a.paths.add("/srv/files");
  world.put({
    mode: one,
    template: template({ mounts: [mount("data"), mount("/srv/files", readOnly)] }),
  });
  settle();
  settle();
}

function takeDown({ world, settle }: Rig) {
  world.submit({ kind: "remove_services", services: [web] });
  settle();
}

const statuses = async (rig: Rig) =>
  (await operationsOn(rig).list()).map(({ name, node, status }) => `${name} ${node} ${status}`);

t.test("a copy takes anonymous volumes along", async (t) => {
  const rig = await volumeRig(t);
  await addAnonymous(rig);
  await t.rejects(operationsOn(rig, "anon").remove("a"), /used by shop\/web/);
  await operationsOn(rig).copy();
  t.strictSame(rig.world.perNode(), { b: 1 });
  t.strictSame(await statuses(rig), ["anon a left", "anon b used", "data a left", "data b used"]);
});

t.test("--leave-unnamed releases the task from its anonymous volumes", async (t) => {
  const rig = await volumeRig(t);
  await addAnonymous(rig);
  await operationsOn(rig).copy({ leaveUnnamed: true });
  t.strictSame([rig.world.perNode(), [...rig.b.files.keys()]], [{ b: 1 }, ["data"]]);
});

t.test("a service with only anonymous volumes leaves a draining node by a copy", async (t) => {
  const rig = await volumeRig(t, { template: template() });
  const { b, world, settle } = rig;
  await addAnonymous(rig);
  world.drain("a");
  settle();
  t.strictSame(world.perNode(), { a: 1 });
  b.hooks.onWrite = async (archive) => {
    t.strictSame(world.perNode(), {}, "it is stopped meanwhile");
    return archive;
  };
  await operationsOn(rig, "anon").copy();
  t.strictSame(world.perNode(), { b: 1 });
});

t.test("the storage of a service that is down moves together", async (t) => {
  const rig = await volumeRig(t);
  await addAnonymous(rig);
  takeDown(rig);
  await operationsOn(rig).copy();
  t.match(String(rig.b.files.get("anon")), "sessions");
  t.strictSame(storageLeftOn(rig.world.state, [rig.a.id]), []);
});

t.test("a copy is refused until the task's host path has moved", async (t) => {
  const rig = await volumeRig(t);
  const { a, b, world, settle } = rig;
  addPath(rig);
  b.paths.add("/srv/files");
  await t.rejects(operationsOn(rig).copy(), /volume adopt \/srv\/files --node b --from a$/);
  world.submit({ kind: "adopt_storage", name: "/srv/files", nodeId: b.id, from: a.id });
  settle();
  await operationsOn(rig).copy();
  t.strictSame(world.perNode(), { b: 1 });
});

t.test("a copy is refused if the target lacks a read-only host path", async (t) => {
  const rig = await volumeRig(t);
  addPath(rig, { readOnly: true });
  await t.rejects(operationsOn(rig).copy(), /\/srv\/files, which b does not have/);
});

t.test("removing a node names all data on it, also that of services that are down", async (t) => {
  const rig = await volumeRig(t);
  const { a, world, settle } = rig;
  addPath(rig);
  await addAnonymous(rig);
  const text = () =>
    formatLeftData({ name: "a", volumes: [], storage: storageLeftOn(world.state, [a.id]) });
  t.match(
    text(),
    /^the data in \/srv\/files .*\n.*of volume data .*shop\/web will wait.*\n.*anonymous volumes of shop\/web .*reset shop\/web\n$/,
  );
  takeDown(rig);
  t.strictSame(neededVolumesOn(world.state, [a.id]), []);
  t.match(text(), /of volume data stays behind on a: no service uses it now/);
  world.submit({ kind: "remove_node", nodeId: a.id });
  settle();
  t.strictSame((await statuses(rig)).sort(), ["anon a lost", "data a lost"]);
});

t.test(
  "prune spares the copy from before a reset, while the service runs on new data",
  async (t) => {
    const rig = await volumeRig(t);
    const { a, b, world, settle } = rig;
    await b.store.create({ name: "data" }, rig);
    world.disks.set("a:data", {});
    world.submit({ kind: "reset_storage", name: "data", nodes: [a.id] });
    settle();
    settle();
    t.strictSame(await statuses(rig), ["data a left", "data b used"]);
    t.strictSame(planPrune(await operationsOn(rig).list(), { isUnattended: false }).deleted, []);
  },
);

t.test("an unattended prune spares synced folders, also those without a record", async (t) => {
  const rig = await volumeRig(t);
  takeDown(rig);
  for (const name of ["files", "shop_data-0a1b2c3d"]) await rig.a.store.create({ name }, rig);
  rig.world.submit({
    kind: "adopt_storage",
    name: "files",
    nodeId: rig.a.id,
    storageKind: "synced",
  });
  rig.settle();
  const views = await operationsOn(rig).list();
  const deleted = (isUnattended: boolean) =>
    planPrune(views, { isUnattended }).deleted.map(({ name }) => name);
  t.strictSame(deleted(true), ["data"]);
  t.strictSame(deleted(false), ["data", "files", "shop_data-0a1b2c3d"]);
});

t.test(
  "an anonymous volume from before a reset is spared by prune, and can be removed",
  async (t) => {
    const rig = await volumeRig(t, { template: template() });
    const { a, world, settle } = rig;
    await a.store.create({ name: "anon", labels: { "skein.service": web } }, rig);
    await addAnonymous(rig);
    world.submit({ kind: "reset_storage", name: web, nodes: [a.id] });
    settle();
    const { spared } = planPrune(await operationsOn(rig).list(), { isUnattended: false });
    t.strictSame(
      spared.map(({ volume }) => volume.name),
      ["anon"],
    );
    await t.resolves(operationsOn(rig, "anon").remove("a"));
  },
);

/** Moves the data to b. A stopped Compose container still mounts the original. */
async function moveFromCompose(rig: Rig) {
  await operationsOn(rig).copy();
  const user = {
    volume: "data",
    name: "shop-web-1",
    containerId: "c",
    isOwn: false,
    isRunning: false,
  };
  Object.assign(rig.a.store, { users: async () => [user] });
}

t.test("a copy onto a volume of another container is refused before tasks stop", async (t) => {
  const rig = await volumeRig(t);
  await moveFromCompose(rig);
  const before = rig.world.state;
  await t.rejects(operationsOn(rig).copy({ from: "b", to: "a", replace: true }), {
    message: /^The container shop-web-1 on a mounts the volume data/,
  });
  t.equal(rig.world.state.index, before.index);
});

t.test("down distinguishes the current data from the copy that Compose mounts", async (t) => {
  const rig = await volumeRig(t);
  await moveFromCompose(rig);
  takeDown(rig);
  const call = async () => ({ volumes: await operationsOn(rig).list(), unanswered: [] });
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
