import t from "tap";
import type { StorageState } from "../../../src/agent/runtime/index.ts";
import { StorageGuard } from "../../../src/features/volumes/storage-guard.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { noObservations, perNodeSlot } from "../../../src/model/state/index.ts";
import { memoryVolumes } from "../../agent/runtime/memory-volumes.ts";
import { task, template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { archiveOf, createVolumeFixture } from "./volume-fixture.ts";

const self = nodeId("a");

/** `shop/web` mounts `data` and has no task. `reconcile` runs the guard of `a` on a probe result. */
function setUp() {
  const world = new FakeCluster(["a"]);
  const mounts = [{ kind: "volume", source: "data", target: "/a", readOnly: false } as const];
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ mounts }) });
  const reconcile = (found: StorageState, { wasDiskStale = false } = {}) =>
    new StorageGuard({
      self,
      state: { get: () => world.state, subscribe: () => () => undefined },
      observations: new Cell(noObservations),
      store: { ...memoryVolumes().store, probe: async () => found },
      wasFormerDiskStale: async () => wasDiskStale,
      submit: async (command) => {
        world.submit(command);
        return { kind: "accepted", index: world.state.index };
      },
    }).reconcile(new AbortController());
  const losses = (name: string) =>
    world.state.storage?.get(name)?.locations.map(({ lost }) => lost);
  return { world, reconcile, losses };
}

for (const storage of [
  { name: "data" },
  { name: "shop/web", imageVolumes: [{ name: "anonymous", container: "", target: "/b" }] },
]) {
  t.test(
    `${storage.name}: moved data that is recreated before its first use is lost`,
    async (t) => {
      const { world, reconcile, losses } = setUp();
      const adopt = { kind: "adopt_storage", nodeId: self } as const;
      world.submit({ ...adopt, ...storage });
      await reconcile({ identity: "1" });
      await reconcile({ identity: "1", isEmpty: true });
      t.strictSame(losses(storage.name), [undefined], "the application may empty it");
      await reconcile({ identity: "2", isEmpty: true });
      t.strictSame(losses(storage.name), ["missing"]);
      world.submit({ ...adopt, name: storage.name, from: self });
      await reconcile({ identity: "2", isEmpty: true });
      t.strictSame(losses(storage.name), [undefined], "the operator may adopt it");
    },
  );
}

t.test("a folder that a deploy adopts at its new path has not disappeared", async (t) => {
  const world = new FakeCluster(["a"]);
  const mounts = [{ kind: "bind", source: "/srv/old", target: "/a", readOnly: false } as const];
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ mounts }) });
  const disk = new Map<string, StorageState>([["/srv/old", { identity: "1" }]]);
  const guard = new StorageGuard({
    self,
    state: { get: () => world.state, subscribe: () => () => undefined },
    observations: new Cell(noObservations),
    store: { ...memoryVolumes().store, probe: async (name) => disk.get(name) },
    submit: async (command) => {
      world.submit(command);
      return { kind: "accepted", index: world.state.index };
    },
  });
  const findLoss = async () => {
    await guard.reconcile(new AbortController());
    return world.state.storage?.get("/srv/old")?.locations[0]?.lost;
  };
  world.submit({ kind: "adopt_storage", name: "/srv/old", nodeId: self, isSingle: true });
  world.run(5_000);
  const [{ id: taskId } = task()] = world.running();
  const claims = [{ name: "/srv/old", hasData: true, identity: "1" }];
  world.submit({ kind: "claim_storage", taskId, claims });
  disk.clear();
  disk.set("/srv/new", { identity: "1" });
  world.submit({ kind: "adopt_storage", name: "/srv/new", nodeId: self, isSingle: true });
  t.equal(await findLoss(), undefined);
  disk.set("/srv/new", { identity: "2" });
  t.equal(await findLoss(), "missing", "another folder does not stand for it");
});

t.test("a node does not take another replica's new volume for its former data", async (t) => {
  const { world, reconcile, losses } = setUp();
  const locations = [
    { slot: 1, nodeId: nodeId("former"), nodeName: "a", users: [], hasData: true },
  ];
  world.submit({ kind: "restore_storage", records: [{ name: "data", kind: "volume", locations }] });
  world.submit({ kind: "adopt_storage", name: "data", nodeId: self });
  await reconcile({ identity: "2" });
  t.strictSame(losses("data"), ["restored", undefined]);
});

t.test("a host adopts its former node's data only if its disk was current", async (t) => {
  const { world, reconcile, losses } = setUp();
  const location = { slot: 1, nodeId: nodeId("former"), nodeName: "a", users: [], hasData: true };
  const locations = [{ ...location, identity: "1" }];
  world.submit({ kind: "restore_storage", records: [{ name: "data", kind: "volume", locations }] });
  await reconcile({ identity: "1" }, { wasDiskStale: true });
  t.strictSame(losses("data"), ["restored"], "a snapshot has the same directory, with older files");
  await reconcile({ identity: "1" });
  t.strictSame(losses("data"), [undefined]);
});

for (const mode of [{ kind: "global" }, { kind: "replicated", replicas: 1 }] as const) {
  t.test(`${mode.kind}: a task waits for a decision on the files of a stale disk`, async (t) => {
    const world = new FakeCluster(["a"]);
    const mounts = [{ kind: "volume", source: "data", target: "/a", readOnly: false } as const];
    world.put({ mode, template: template({ mounts }) });
    const check = (found: StorageState, { wasStale = true } = {}) =>
      new StorageGuard({
        self,
        state: { get: () => world.state, subscribe: () => () => undefined },
        observations: new Cell(noObservations),
        store: { ...memoryVolumes().store, probe: async () => found },
        wasDiskEverStale: async () => wasStale,
        submit: () => Promise.reject(new Error("a check changes nothing")),
      }).check(task({ nodeId: self }), new AbortController());
    t.match(await check({}), /older disk.* skein volume adopt data --node a$/);
    t.equal(await check({ isEmpty: true }), undefined, "an empty volume has no old data");
    t.equal(await check({}, { wasStale: false }), undefined, "nor has a current disk");
    world.submit({ kind: "adopt_storage", name: "data", nodeId: self });
    t.equal(await check({}), undefined, "the operator has accepted the files");
    const slots = world.state.storage?.get("data")?.locations.map(({ slot }) => slot);
    t.strictSame(slots, [mode.kind === "global" ? perNodeSlot : 1]);
  });
}

t.test("after a reset, anonymous volumes get new names", async (t) => {
  const { a, world, settle, signal } = await createVolumeFixture(t);
  const owner = async () => {
    const [{ id: taskId } = task()] = world.running();
    const request = { taskId, name: "web", labels: {}, template: template(), volumeOwner: "web.1" };
    return (await a.prestart(request, { signal })).volumeOwner;
  };
  t.equal(await owner(), "web.1");
  world.submit({ kind: "reset_storage", name: "shop/web", nodes: [] });
  settle();
  t.equal(await owner(), "web.1@1");
});

t.test("a copy does not replace data that was moved to its target while it planned", async (t) => {
  const { a, b, c, world, settle, signal } = await createVolumeFixture(t);
  await b.store.create({ name: "data" }, { signal });
  b.files.set("data", await archiveOf("newer"));
  const submit = world.submit.bind(world);
  world.submit = (command) => {
    if (command.kind === "lock_volumes") {
      submit({ kind: "adopt_storage", name: "data", nodeId: b.id, from: a.id });
      settle();
    }
    return submit(command);
  };
  const request = { params: { volume: "data" }, query: {}, author: "test", signal };
  const steps = c.handlers.copyVolume.handle({ ...request, body: { to: "b", replace: true } });
  await t.rejects(Array.fromAsync(steps), /with data of its own/);
  t.match(String(b.files.get("data")), "newer");
});

t.test(
  "a copy does not leave a volume behind that its service has just begun to use",
  async (t) => {
    const { a, c, world, settle, signal } = await createVolumeFixture(t);
    const request = { params: { volume: "data" }, query: {}, author: "test", signal };
    const copy = async () => {
      for await (const { step } of c.handlers.copyVolume.handle({
        ...request,
        body: { to: "b" },
      })) {
        if (step !== "stopping") continue;
        const mounts = ["data", "logs"].map(
          (source) => ({ kind: "volume", source, target: `/${source}`, readOnly: false }) as const,
        );
        world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ mounts }) });
        world.submit({ kind: "adopt_storage", name: "logs", nodeId: a.id });
        settle();
      }
    };
    await t.rejects(copy(), /has started using logs too/);
  },
);
