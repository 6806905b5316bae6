import { buffer } from "node:stream/consumers";
import type { Test } from "tap";
import { pack } from "tar-stream";
import { containerLabels, MemoryHost, MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import type { LocalPools } from "../../../src/features/replication/local-pools.ts";
import { runVolumes } from "../../../src/features/volumes/io/start-volumes.ts";
import { Cell, type Clock, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { MountSpec, ServiceSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { memoryVolumes } from "../../agent/runtime/memory-volumes.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { threeMembers } from "../../transport/blobs/members.ts";

export function archiveOf(text: string): Promise<Buffer> {
  const archive = pack();
  archive.entry({ name: "./file" }, text);
  archive.finalize();
  return buffer(archive);
}

/**
 * Three nodes under the real scheduler. `shop/web` runs on the leader `a`, with the volume `data`.
 */
export async function createVolumeFixture(
  t: Test,
  spec: Partial<ServiceSpec> = {},
  clock: Clock = systemClock,
  createdAtMs?: number,
  poolsOf?: (node: string) => LocalPools,
) {
  const { hub, signal, ...members } = await threeMembers(t);
  const world = new FakeCluster(["a", "b", "c"]);
  world.now = createdAtMs ?? world.now;
  const mounts: MountSpec[] = [
    { kind: "volume", source: "data", target: "/data", readOnly: false },
  ];
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ mounts }), ...spec });
  const [state, observations] = [new Cell(world.state), new Cell(world.observations)];
  const events = new Cell<readonly string[]>([]);
  const settle = () => {
    world.run(3_000);
    state.set(world.state);
    observations.set({ ...world.observations });
  };
  settle();

  const original = await archiveOf("original");

  function start({ id, network, content, directory }: typeof members.a) {
    const engine = memoryVolumes({ [containerLabels.clusterId]: world.state.clusterId });
    if (id === "a" || id in world.perNode()) {
      void engine.store.create({ name: "data" }, { signal });
      engine.files.set("data", original);
    }
    const filled: string[] = [];
    const running = runVolumes({
      ...{ self: id, network, content, state, observations, clock, logger: silentLogger },
      isLeader: new Cell(id === "a"),
      isSettled: new Cell(true),
      runtime: Object.assign(
        new MemoryRuntime({
          host: new MemoryHost({ clock }),
          nodeId: id,
          clusterId: world.state.clusterId,
        }),
        { volumes: engine.store },
      ),
      catchUp: async () => undefined,
      submit: async (command) => {
        const { outcome } = apply(world.state, world.state.index + 1, command);
        if (outcome.kind === "rejected") return outcome;
        world.submit(command);
        settle();
        return { kind: "accepted", index: world.state.index };
      },
      recordEvent: (reason, _volume, message) =>
        events.set([...events.get(), `${reason}: ${message}`]),
      beforeFilling: async (volume) => void filled.push(volume),
      dataDirectory: directory,
      ...(poolsOf && { pools: poolsOf(id) }),
    });
    t.teardown(() => running[Symbol.asyncDispose]());
    return { id, filled, ...running, ...engine };
  }
  const [a, b, c] = [start(members.a), start(members.b), start(members.c)];
  const waitForEvents = (count: number) =>
    whenCell(events, (all) => all.length >= count, { signal });
  return { a, b, c, startMember: start, members, hub, world, settle, waitForEvents, signal };
}
