// When the only volume of a project is backed up, and what its backup says of its consistency.

import t, { type Test } from "tap";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { convertToPool } from "../volumes/convert-to-pool.ts";
import { createBackedUpNode, dayMs, options } from "./backed-up-node.ts";
import { fail, printSummary } from "./scripted-restic.ts";

async function arrange(t: Test) {
  const node = await createBackedUpNode(t);
  const { world, settle, hostPath, deps, time, restic, backups } = node;
  const rules = [hostPath, "other"].map((name) => ({ name, isOff: true as const }));
  world.submit(update({ kind: "cover", rules }));
  settle();
  Object.assign(deps.clock, { monotonic: () => time.nowMs });
  return {
    ...node,
    deploy(changes: Partial<ServiceSpec>): void {
      world.put({ ...world.state.services.get(web)?.spec, ...changes });
      settle();
    },
    async countUploadsAfter(ms: number): Promise<number> {
      const before = restic.callsOf("backup").length;
      time.nowMs += ms;
      await backups.runDue(options);
      return restic.callsOf("backup").length - before;
    },
    listConsistencies: () =>
      restic.callsOf("backup").map((call) => /consistency=(\w+)/.exec(call)?.[1]),
  };
}

t.test("a scheduled backup that has failed is repeated before its next time", async (t) => {
  const { restic, countUploadsAfter, statusOf } = await arrange(t);
  restic.on("backup", fail("disk full"));
  await countUploadsAfter(0);
  t.equal(await countUploadsAfter(dayMs), 1);
  restic.on("backup", printSummary);
  t.equal(await countUploadsAfter(60_000), 1);
  t.ok(statusOf("data")?.success);
});

t.test("a backup that is dated in the future does not hold the schedule back", async (t) => {
  const { backups, time, countUploadsAfter } = await arrange(t);
  time.nowMs += 1_000 * dayMs;
  await backups.backUp("data", options);
  await countUploadsAfter(-1_000 * dayMs);
  t.equal(await countUploadsAfter(366 * dayMs), 1);
});

t.test("a backup follows the restore of a volume with a repository of its own", async (t) => {
  const { backups, deploy, spec, countUploadsAfter } = await arrange(t);
  deploy({ volumes: { data: { backup: spec } } });
  await backups.backUp("data", options);
  t.equal(await countUploadsAfter(61_000), 0);
  await backups.noteReplaced("data", options);
  t.equal(await countUploadsAfter(61_000), 1);
});

t.test("a store's member claims no instant, and is not read unless it has stopped", async (t) => {
  const { backups, deploy, deps, listConsistencies } = await arrange(t);
  deploy({ volumes: { data: { coverage: { stops: true } } } });
  await backups.backUp("data", options);
  const mounts = [{ ...volume("other"), target: "/data" }];
  deploy({ name: "web2", template: template({ mounts }), volumes: {} });
  await backups.backUp("data", options);
  t.strictSame(listConsistencies(), ["instant", undefined]);
  deps.locks.acquire = () => Promise.reject(new Error("no quorum"));
  await t.rejects(backups.backUp("data", options), /no quorum/);
  t.equal(listConsistencies().length, 2);
});

t.test("a pool in use claims the instant only if the project has had one", async (t) => {
  const { world, settle, deps, mountpoint, listConsistencies } = await arrange(t);
  convertToPool(world, "data");
  settle();
  // The fixture's node has no pools.
  deps.local.requireCurrent = async () => ({}) as never;
  const pin = { pathOf: () => mountpoint, [Symbol.dispose]: () => undefined };
  const backups = new NodeBackups({ ...deps, pools: { pinSnapshot: async () => pin } as never });
  for (const isInstant of [true, false]) {
    await using part = backups.openPart(options);
    await part.run(
      { step: "join", set: "1", project: "shop", volumes: ["data"], init: [] },
      options,
    );
    await part.run({ step: "prepare" }, options);
    await part.run({ step: "upload", atMs: 1, isDateSuspect: false, isInstant }, options);
  }
  t.strictSame(listConsistencies(), ["instant", undefined]);
});
