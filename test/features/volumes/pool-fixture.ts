import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import type { ContainerRequest } from "../../../src/agent/runtime/index.ts";
import type { LocalPools, OrphanedPool } from "../../../src/features/replication/local-pools.ts";
import { assert } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { defaultReplication as policy } from "../../../src/model/spec/storage/protection-spec.ts";
import { templateOf } from "../../../src/model/state/index.ts";
import {
  type GroupChange,
  updateGroup,
} from "../../../src/model/state/replication/group-commands.ts";
import { groupsOf } from "../../../src/model/state/replication/groups.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { mount, one, operationsOn } from "./operations.ts";
import { createVolumeFixture } from "./volume-fixture.ts";

export const snapshot = { epoch: 0, sequence: 1, atMs: 0 };

/** The volume fixture with snapshots for `data`. The test plays the planner and the replicators. */
export async function createPoolFixture(t: Test) {
  const live = join(shortDirectory(t), "data");
  mkdirSync(live);
  writeFileSync(join(live, "old"), "");
  const pool = {
    epoch: undefined as number | undefined,
    damage: undefined as string | undefined,
    orphans: [] as OrphanedPool[],
    calls: [] as string[],
  };
  const taken = { ...snapshot, uuid: "1", volumes: ["data"] };
  const poolsOf = (node: string): LocalPools => ({
    accessVolume: async () =>
      pool.epoch
        ? { kind: "ready", path: live }
        : { kind: "waiting", message: "It is not mounted." },
    findDamage: async () => pool.damage,
    findLive: async () =>
      node === "a" && pool.epoch ? { epoch: pool.epoch, pathOf: () => live } : undefined,
    reserve: async (_, bytes) => void pool.calls.push(`reserve ${bytes}`),
    takeSnapshot: async () => {
      pool.calls.push(`hold ${readdirSync(live)}`);
      return taken;
    },
    pinSnapshot: async () => ({
      snapshot: taken,
      pathOf: () => "/snapshot",
      [Symbol.dispose]: () => void pool.calls.push("unpin"),
    }),
    listSnapshots: async () => [taken],
    deleteSnapshot: async () => undefined,
    listOrphans: async () => (node === "a" ? pool.orphans : []),
    removeOrphan: async (id) => void pool.calls.push(`remove ${id}`),
  });
  const time = { skippedMs: 0 };
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + time.skippedMs };
  const fixture = await createVolumeFixture(t, {}, clock, undefined, poolsOf);
  const { a, b, world, settle, signal } = fixture;
  a.paths.add(live);
  world.put({
    mode: one,
    template: template({ mounts: [mount("data")] }),
    volumes: { data: { replication: policy } },
  });
  settle();

  function group() {
    const [first] = groupsOf(world.state).values();
    assert(first, "the test has created a group");
    return first;
  }
  function change(step: GroupChange): void {
    world.submit(updateGroup(group(), step));
    settle();
  }
  const operation = () => group().operation?.id ?? 0;
  function beginConversion(): void {
    world.submit({
      kind: "create_volume_group",
      namespace: "shop",
      volumes: ["data"],
      policy,
      primary: a.id,
    });
    settle();
  }
  function finishOperation(): void {
    change({ kind: "stop", operation: operation() });
    change({ kind: "promote", operation: operation(), node: a.id, snapshot });
    pool.epoch = group().epoch;
    change({ kind: "activate" });
  }
  return {
    ...fixture,
    live,
    pool,
    time,
    group,
    change,
    operation,
    beginConversion,
    finishOperation,
    api: operationsOn(fixture),
    /** Makes `a` the primary and `b` a standby. */
    convert(): void {
      beginConversion();
      finishOperation();
      change({ kind: "configure", policy, standbys: [b.id] });
    },
    /** Runs the prestart hooks of the task on `a`. */
    async start(more: Partial<ContainerRequest> = {}) {
      const [task] = world.running();
      const planned = task && templateOf(world.state, task);
      assert(task && planned, "a task is placed");
      const request = { taskId: task.id, name: "web", labels: {}, template: planned, ...more };
      return await a.bindPaths(await a.prestart(request, { signal }), { signal });
    },
  };
}
