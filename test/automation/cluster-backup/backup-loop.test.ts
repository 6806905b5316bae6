import t, { type Test } from "tap";
import { startBackupLoop } from "../../../src/automation/cluster-backup/backup-loop.ts";
import {
  backedUpParts,
  digestState,
} from "../../../src/automation/cluster-backup/io/state-digest.ts";
import { Cell, silentLogger } from "../../../src/lib/index.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { WatchedClock } from "../../agent/watched-clock.ts";
import { applyAll, serviceSpec } from "../../builders.ts";
import { configured, spec, status, update, withSecret } from "./fixtures.ts";

/** Each backup takes a second. */
function start(t: Test, { initial = configured, fails = false } = {}) {
  const clock = new WatchedClock();
  const [state, isLeader] = [new Cell(initial), new Cell(true)];
  const commit = (command: Command) => state.set(applyAll([command], state.get()));
  let count = 0;
  const loop = startBackupLoop({
    state,
    isLeader,
    clock,
    logger: silentLogger,
    parts: backedUpParts,
    digest: digestState,
    backUp: async (_, options) => {
      const saved = state.get();
      await clock.sleep(1_000, options);
      count += 1;
      const result = !fails && { digest: digestState(saved) };
      commit(
        update({
          kind: "record",
          status: { ...status, sinceMs: clock.now(), index: saved.index, ...result },
        }),
      );
    },
  });
  t.teardown(() => loop[Symbol.asyncDispose]());
  const deploy = (name: string) =>
    commit({ kind: "put_services", specs: [serviceSpec({ name })], nowMs: 0 });
  const backupsWithin = async (seconds: number) => {
    count = 0;
    await clock.advance(1_000 * seconds);
    return count;
  };
  return { isLeader, commit, deploy, backupsWithin };
}

t.test(
  "the leader backs up on request, once for a burst of deploys, and on schedule",
  async (t) => {
    const { commit, deploy, backupsWithin } = start(t);
    t.equal(await backupsWithin(60), 1);
    commit(update({ kind: "request" }));
    t.equal(await backupsWithin(60), 1);
    deploy("a");
    t.equal(await backupsWithin(5), 0);
    deploy("b");
    t.equal(await backupsWithin(7), 1);
    t.equal(await backupsWithin(7_200), 2);
  },
);

t.test("a change during a backup gets another", async (t) => {
  const { deploy, backupsWithin } = start(t);
  await backupsWithin(0.5);
  deploy("a");
  t.equal(await backupsWithin(60), 2);
});

t.test("a deposed leader abandons its backup, and the next one takes it", async (t) => {
  const { isLeader, backupsWithin } = start(t);
  await backupsWithin(0.5);
  isLeader.set(false);
  t.equal(await backupsWithin(60), 0);
  isLeader.set(true);
  t.equal(await backupsWithin(60), 1);
});

t.test("failed backups are retried with a growing delay", async (t) => {
  const { backupsWithin } = start(t, { fails: true });
  t.ok((await backupsWithin(60)) >= 3);
  await backupsWithin(3_600);
  const count = await backupsWithin(3_600);
  t.ok(count >= 4 && count <= 12, String(count));
});

t.test("a restored cluster takes no backup until it is resumed", async (t) => {
  const from = { cluster: "old", id: "a", untilMs: 0 };
  const { commit, backupsWithin } = start(t, {
    initial: applyAll([update({ kind: "restore", from, spec })], withSecret),
  });
  t.equal(await backupsWithin(7_200), 0);
  commit(update({ kind: "resume" }));
  t.equal(await backupsWithin(60), 1);
});
