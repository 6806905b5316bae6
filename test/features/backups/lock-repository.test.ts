import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { ApiError } from "../../../src/api/contract/problem.ts";
import {
  deferMaintenance,
  lockForMaintenance,
  waitForMaintenance,
} from "../../../src/features/backups/io/lock-repository.ts";
import { assert } from "../../../src/lib/index.ts";
import { createVolumeFixture } from "../volumes/volume-fixture.ts";

const options = { signal: new AbortController().signal };
const isPending = (promise: Promise<unknown>) =>
  Promise.race([promise.then(() => false), nextTurn(true)]);

t.test("maintenance waits for backups that stop tasks, and all backups wait for it", async (t) => {
  const { a, b } = await createVolumeFixture(t);
  const first = await deferMaintenance(a.context, ["/shared"], options);
  const second = await deferMaintenance(b.context, ["/shared"], options);
  const maintenance = lockForMaintenance(a.context, "/shared", options);
  await first[Symbol.asyncDispose]();
  t.ok(await isPending(maintenance));
  await second[Symbol.asyncDispose]();
  t.notOk(await isPending(maintenance));

  const backup = waitForMaintenance(b.context, "/shared", options);
  t.ok(await isPending(backup));
  t.notOk(await isPending(waitForMaintenance(b.context, "/other", options)));
  await (await maintenance)[Symbol.asyncDispose]();
  t.notOk(await isPending(backup));
});

t.test("a lock is retried only after a conflict, and not forever", async (t) => {
  const { a } = await createVolumeFixture(t);
  for (const [code, expected] of [
    ["conflict", 10],
    ["no_quorum", 1],
  ] as const) {
    let attempts = 0;
    a.context.locks.acquire = async () => {
      attempts += 1;
      throw new ApiError(code, "Refused.");
    };
    const sleep = async () => assert(attempts < expected, "no further attempt follows");
    const deps = { ...a.context, clock: { ...a.context.clock, sleep } };
    await t.rejects(lockForMaintenance(deps, "/shared", options), { code });
    t.equal(attempts, expected);
  }
});
