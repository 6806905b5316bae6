import t from "tap";
import type { StorageState } from "../../../src/agent/runtime/index.ts";
import { toStartFailure } from "../../../src/agent/start-failure.ts";
import { describeFailureForAlert } from "../../../src/features/alerts/describe-failure.ts";
import { storageHandlers } from "../../../src/features/volumes/io/storage-handlers.ts";
import {
  findLostReadPath,
  recordReadPaths,
} from "../../../src/features/volumes/read-path-guard.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { memoryVolumes } from "../../agent/runtime/memory-volumes.ts";
import { task, template } from "../../builders.ts";
import { FakeCluster, web } from "../../scheduler/fake-cluster.ts";
import { createVolumeFixture } from "./volume-fixture.ts";

const path = "/mnt/media";
const mounts = [{ kind: "bind", source: path, target: "/media", readOnly: true } as const];
const self = nodeId("a");
const disk = { identity: "disk" };
const mountPoint = { identity: "root", isEmpty: true } as const;
const options = new AbortController();

/** `shop/web` reads the path on `a`, which is the only node that has files in it. */
async function startReader(first: StorageState = disk, spec: Partial<ServiceSpec> = {}) {
  const world = new FakeCluster(["a", "b"]);
  let found: StorageState | undefined;
  const deps = {
    self,
    state: { get: () => world.state, subscribe: () => () => undefined },
    observations: { get: () => world.observations },
    store: { ...memoryVolumes().store, probe: async () => found },
    catchUp: async () => undefined,
    submit: async (command: Command) => {
      world.submit(command);
      return { kind: "accepted", index: world.state.index } as const;
    },
  };
  const setDisk = (next: StorageState | undefined) => {
    found = next;
    if (next === undefined) world.disks.delete(`a:${path}`);
    else world.disks.set(`a:${path}`, next.isEmpty ? { isEmpty: true } : {});
  };
  const record = () => recordReadPaths(deps, options);
  setDisk(first);
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ mounts }), ...spec });
  world.run(5_000);
  await record();
  return {
    world,
    setDisk,
    record,
    isRefused: async () =>
      (await findLostReadPath(deps, task({ nodeId: self }), options)) !== undefined,
    /** Stops and starts the service, and returns the nodes of its new tasks. */
    placeAgain() {
      for (const action of ["stop", "start"] as const) {
        world.submit({ kind: "steer_service", service: web, action, nowMs: world.now });
        world.run(5_000);
      }
      return world.running().map((each) => each.nodeId);
    },
    reset(node?: string) {
      const request = { body: { name: path, node }, signal: options.signal };
      const onB = { ...deps, self: nodeId("b") };
      return storageHandlers.resetStorage.handle(request as never, onB as never);
    },
  };
}

const changes: readonly (readonly [string, StorageState, StorageState | undefined, boolean])[] = [
  ["a disk that is not mounted", disk, mountPoint, true],
  ["a file or directory that is gone", disk, undefined, true],
  ["a file server that is not mounted", { shareId: "network" }, mountPoint, true],
  ["a directory that was emptied", disk, { ...disk, isEmpty: true }, false],
  ["another directory with files", disk, { identity: "other" }, false],
  ["a directory that never had files", mountPoint, undefined, false],
  ["a directory in memory", { ...disk, isEphemeral: true }, undefined, false],
];
for (const [change, before, after, waits] of changes) {
  t.test(`a reader ${waits ? "waits" : "does not wait"} for ${change}`, async (t) => {
    const reader = await startReader(before);
    reader.setDisk(after);
    t.equal(await reader.isRefused(), waits, "its node decides without a quorum");
    await reader.record();
    t.equal(reader.placeAgain().length, waits ? 0 : 1);
    const { index } = reader.world.state;
    await reader.record();
    t.equal(reader.world.state.index, index, "a node reports each change once");
  });
}

async function loseDisk(spec?: Partial<ServiceSpec>) {
  const reader = await startReader(disk, spec);
  reader.setDisk(mountPoint);
  await reader.record();
  return reader;
}

t.test("a waiting reader is explained, and starts when its disk is back", async (t) => {
  const { world, ...reader } = await loseDisk();
  world.disks.set(`b:${path}`, { isEmpty: true });
  t.strictSame(reader.placeAgain(), []);
  t.match(world.lastPlan.explanations.get(web)?.[0]?.message, /has disappeared from a/);
  t.strictSame(decodeState(encodeState(world.state)).state.readPaths, world.state.readPaths);
  reader.setDisk(disk);
  t.equal(await reader.isRefused(), false);
  await reader.record();
  world.run(5_000);
  t.strictSame(
    world.running().map((each) => each.nodeId),
    ["a"],
  );
});

t.test("a reader goes to another node that has the files", async (t) => {
  const reader = await loseDisk();
  reader.world.disks.set(`b:${path}`, {});
  t.strictSame(reader.placeAgain(), ["b"]);
});

t.test("a global reader waits only on the node that has lost the files", async (t) => {
  const reader = await loseDisk({ mode: { kind: "global" } });
  t.strictSame(reader.placeAgain(), ["b"]);
});

t.test("a loss on a node that a reader cannot use does not hold it up", async (t) => {
  const { world, placeAgain } = await loseDisk();
  const { spec } = world.state.services.get(web) ?? {};
  const constraints = [{ key: "node.hostname", operator: "==", value: "b" } as const];
  if (spec) world.put({ ...spec, placement: { ...spec.placement, constraints } });
  t.strictSame(placeAgain(), ["b"]);
});

t.test("a reset lets readers start without the files", async (t) => {
  const reader = await loseDisk();
  t.strictSame(await reader.reset(), { name: path, node: "a" });
  await reader.record();
  t.equal(await reader.isRefused(), false);
  t.equal(reader.placeAgain().length, 1);
});

t.test("a reset for readers keeps the intact data of a writer", async (t) => {
  const { world, reset } = await loseDisk();
  world.submit({ kind: "adopt_storage", name: path, nodeId: self });
  await reset("a");
  t.equal(world.state.storage?.get(path)?.locations.length, 1);
  t.equal(world.state.readPaths?.size, 0);
});

const absences: Record<string, (world: FakeCluster) => void> = {
  "was removed": (world) => world.submit({ kind: "remove_node", nodeId: self }),
  "is down": (world) => world.setMember("a", "failed"),
  "has not booted with the others": (world) => world.restartWithout(self),
};
for (const [absence, cause] of Object.entries(absences)) {
  t.test(`a reader waits for the files of a node that ${absence}`, async (t) => {
    const { world, reset } = await startReader();
    const runsOnB = () => world.running().some((each) => each.nodeId === "b");
    cause(world);
    world.run(60_000);
    t.equal(runsOnB(), false);
    await reset();
    world.run(5_000);
    t.equal(runsOnB(), true, "a reset ends the wait");
  });
}

t.test("the start of a reader is refused, and names the way out", async (t) => {
  const { a, world, settle, signal } = await createVolumeFixture(t, {
    template: template({ mounts }),
  });
  world.submit({ kind: "mark_read_path", name: path, nodeId: a.id, status: "present" });
  settle();
  const [{ id: taskId } = task()] = world.running();
  const request = { taskId, name: "web", labels: {}, template: template({ mounts }) };
  const failure = toStartFailure(await a.prestart(request, { signal }).catch((error) => error));
  t.match(failure.message, /media has disappeared from a\..* skein volume reset \/mnt\/media$/);
  const context = { template: undefined, node: "a", isRepeated: true };
  const alert = describeFailureForAlert(failure, { ...context, audience: "viewer" });
  t.match(alert.predicate(1), "the data in /mnt/media has disappeared");
  t.match(alert.remedy, "Mount its disk");
  t.equal(a.paths.has(path), false, "nothing is created in its place");
});
