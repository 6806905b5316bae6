import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import {
  chooseBackup,
  requireRecordedBackup,
} from "../../../src/features/backups/choose-backup.ts";
import { planExpiry } from "../../../src/features/backups/retention.ts";
import { nodeId } from "../../../src/lib/index.ts";

const series = { volume: "data", replica: "1", lineage: "own", cluster: "ours" };
const at = (second: number, fields: Partial<BackupView> = {}): BackupView => ({
  ...series,
  id: String(second),
  atMs: second * 1_000 + 500,
  method: "live",
  isEmpty: false,
  siblings: [],
  ...fields,
});
const expiredBackups = (all: BackupView[], sinceMs: number) =>
  planExpiry(all, [{ ...series, sinceMs }]).expired;
const backup = { ...series, repository: "/mnt", sinceMs: 0 };
const present = { slot: 1, nodeId: nodeId("a"), nodeName: "a", users: [], hasData: true, backup };
const lost = { ...present, lost: "restored" } as const;
const choose = (all: BackupView[], fields: Partial<Parameters<typeof chooseBackup>[1]> = {}) =>
  chooseBackup(all, { volume: "data", repository: "/mnt", location: lost, ...fields });

t.test("lost data gets the newest backup of its own replica, lineage and cluster", async (t) => {
  const all = [
    at(1),
    at(2),
    at(3, { replica: "2" }),
    at(4, { cluster: "rehearsal" }),
    at(5, { lineage: "new" }),
  ];
  t.match(choose(all), { backup: { id: "2" }, warning: /backup 5 .* other data/ });
  t.strictSame(choose(all, { atMs: 1_000 }), { backup: at(1) });
  t.equal(choose(all, { id: "4" }).backup.cluster, "rehearsal");
  t.throws(() => choose(all, { atMs: 0 }), { code: "not_found", reason: "no_backup" });
});

t.test("a volume that started over is never silently the latest", async (t) => {
  for (const location of [present, undefined])
    t.throws(
      () => choose([at(1, { lineage: "old" }), at(2)], { location }),
      /Unrelated.*backup 1 .*backup 2 /s,
    );
  t.throws(() => choose([at(1), at(2, { isEmpty: true })]), /has no files/);
  t.equal(choose([at(1, { isEmpty: true })]).backup.id, "1");
});

t.test("the newest backup comes with a warning if a restore has followed it", async (t) => {
  const success = { id: "2", atMs: 2_500, bytes: 1 };
  const since = (sinceMs: number) => ({ ...present, backup: { ...backup, success, sinceMs } });
  const all = [at(1), at(2)];
  t.match(choose(all, { location: since(3_000) }).warning, /may have the data that was replaced/);
  t.strictSame(choose(all, { location: since(0) }), { backup: at(2) });
  for (const chosen of [{ id: "2" }, { atMs: 2_000 }])
    t.strictSame(choose(all, { location: since(3_000), ...chosen }), { backup: at(2) });
});

t.test("volumes that belong together get the last instant that all of them have", async (t) => {
  const siblings = ["wal"];
  const all = [at(1, { siblings }), at(1, { volume: "wal" }), at(2, { siblings })];
  t.match(choose(all), { backup: { id: "1" }, warning: /skipped/ });
});

t.test("retention covers the period, and spares other series and the last files", async (t) => {
  const expired = (all: BackupView[], sinceMs: number) =>
    expiredBackups(all, sinceMs)
      .map(({ id }) => id)
      .join();
  const others = Object.keys(series).map((key) => at(0, { [key]: "other" }));
  const seconds = [1, 2, 3, 4, 5, 6, 7];
  const all = [...others, ...seconds.map((each) => at(each))];
  t.equal(expired(all, 4_000), "1,2");
  t.equal(expired(all, Infinity), "1,2,3,4");
  t.equal(
    expired(
      seconds.map((each) => at(each, { isEmpty: each > 2 })),
      Infinity,
    ),
    "1,4",
  );
});

t.test("retention spares the last backup that matches a failing sibling", async (t) => {
  const own = [1, 2, 3, 4, 5, 6].map((each) => at(each, { siblings: ["wal"] }));
  t.strictSame(expiredBackups([at(2, { volume: "wal" }), ...own], Infinity), [own[0], own[2]]);
});

t.test("a backup of another replica or of a failed attempt comes with a warning", async (t) => {
  t.match(choose([at(1, { replica: "2" })], { id: "1" }).warning, /replica 2, not of replica 1/);
  const results = { success: { ...at(1), bytes: 1 }, failure: { atMs: 3_000, error: "" } };
  const location = { ...lost, backup: { ...backup, ...results } };
  t.match(choose([at(2)], { location }).warning, /may lack files/);
  for (const second of [1, 3]) t.notOk(choose([at(second)], { location }).warning);
});

t.test("a recreated claim gets the backups of its earlier volume, and no others", async (t) => {
  const claim = { namespace: "shop", name: "db" };
  const request = { volume: "shop_db-bbbbbbbbbbbb", claim, location: present };
  const unlabelled = { volume: "shop_db-aaaaaaaaaaaa", lineage: "old" };
  const labelled = { ...unlabelled, kind: "volume", namespace: "shop", claim: "db" };
  const strangers = [
    at(2, { volume: "shop_db-0-aaaaaaaaaaaa" }),
    at(3, { volume: "blog_db-aaaaaaaaaaaa" }),
    at(4, { ...labelled, namespace: "blog" }),
  ];
  for (const earlier of [unlabelled, labelled])
    t.match(choose([at(1, earlier), ...strangers], request), {
      backup: { id: "1" },
      warning: /earlier volume/,
    });
  t.throws(
    () => choose([at(1, labelled), at(2, { volume: request.volume })], request),
    /Unrelated/,
  );
});

t.test("an older backup than the recorded one is taken only on request", async (t) => {
  const location = { ...lost, backup: { ...backup, success: { ...at(2), bytes: 1 } } };
  const check = (only: BackupView, fields = {}) =>
    requireRecordedBackup([only], only, {
      volume: "data",
      repository: "/mnt",
      location,
      nowMs: 9_000,
      ...fields,
    });
  t.throws(() => check(at(1)), /last recorded backup of data, 2 .* --snapshot 1/);
  t.doesNotThrow(() => check(at(1), { id: "1" }));
  t.doesNotThrow(() => check(at(1), { atMs: 9_000 }));
  t.doesNotThrow(() => check(at(3)));
});

t.test("a future date is reported, and wins only if that backup was made last", async (t) => {
  const ahead = at(9e6, { isDatedAhead: true });
  t.match(choose([at(1), ahead, at(3)]), { backup: { id: "3" }, warning: /dated in the future/ });
  const location = { ...lost, backup: { ...backup, success: { ...at(3), bytes: 1 } } };
  const request = { volume: "data", repository: "/mnt", location, nowMs: 9_000 };
  t.throws(
    () => requireRecordedBackup([at(3), ahead], ahead, request),
    /dated in the future, and 3 is the last recorded/,
    "a node of 0.4 has listed them by date",
  );
});
