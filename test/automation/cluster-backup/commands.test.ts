import t from "tap";
import { clusterBackupWarnings } from "../../../src/model/state/backups/cluster-backup-warnings.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { ClusterState, Command } from "../../../src/model/state/index.ts";
import { applyAll } from "../../builders.ts";
import { configured, secret, spec, status, update, withSecret } from "./fixtures.ts";

const outcomeOf = (state: ClusterState, command: Command) =>
  apply(state, state.index + 1, command).outcome;
const restore = (id: string) =>
  update({ kind: "restore", from: { cluster: "old", id, untilMs: 1 }, spec });
const record = update({ kind: "record", status: { ...status, index: 9 } });

t.test("the cluster's backup needs its secret, which then cannot be removed", async (t) => {
  t.match(outcomeOf(withSecret, update({ kind: "configure", spec: { ...spec, secret: "typo" } })), {
    message: "typo does not exist",
  });
  const remove = { kind: "remove_value", value: secret } as const;
  t.match(outcomeOf(configured, remove), { message: "--off" });
  t.equal(
    outcomeOf(applyAll([update({ kind: "configure" })], configured), remove).kind,
    "accepted",
  );
});

t.test("the status of one repository does not pass for that of another", async (t) => {
  const moved = applyAll(
    [record, update({ kind: "configure", spec: { ...spec, repository: "/other" } })],
    configured,
  );
  t.equal(moved.clusterBackup?.status, undefined);
  t.equal(outcomeOf(moved, record).kind, "rejected");
});

t.test("a restore pauses backups once, and never those of a cluster in use", async (t) => {
  t.equal(outcomeOf(configured, restore("a")).kind, "rejected");
  const paused = applyAll([restore("a"), restore("a")], withSecret);
  t.match(outcomeOf(paused, update({ kind: "request" })), { message: "--resume" });
  t.equal(outcomeOf(paused, restore("b")).kind, "rejected");
  t.equal(clusterBackupWarnings(paused, 0)[0]?.reason, "backups_paused");
  t.notOk(applyAll([update({ kind: "resume" }), restore("a")], paused).clusterBackup?.isPaused);
});

t.test("a backup that is overdue causes a warning", async (t) => {
  const state = applyAll([record], configured);
  t.same(clusterBackupWarnings(state, 3_600_000), []);
  t.match(clusterBackupWarnings(state, 3 * 3_600_000)[0]?.message, "is overdue");
});

t.test("the last backup stays on record after --off", async (t) => {
  const success = { id: "b1", atMs: 5, bytes: 1 };
  const backedUp = applyAll(
    [update({ kind: "record", status: { ...status, index: 9, success } })],
    configured,
  );
  const off = update({ kind: "configure" });
  const lastBeforeOff = { repository: spec.repository, id: "b1", atMs: 5 };
  t.strictSame(applyAll([off], backedUp).clusterBackup?.lastBeforeOff, lastBeforeOff);
  const undone = applyAll([off, update({ kind: "configure", spec }), off], backedUp);
  t.strictSame(undone.clusterBackup?.lastBeforeOff, lastBeforeOff, "also after a failed attempt");
});
