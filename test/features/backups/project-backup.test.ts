import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { chooseProjectBackup } from "../../../src/features/backups/restore-plan/project-backup.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { StorageLocation } from "../../../src/model/state/index.ts";
import { matchWhole } from "../../match-whole.ts";

const members = ["db", "files"].map((volume) => ({ volume, replica: "1" }));
const here = { slot: 1, nodeId: nodeId("a"), nodeName: "a", users: [], hasData: true };

/** `db@3` is of an earlier release, and `db#3` is part of the set of that second. */
function parse(id: string, fields: Partial<BackupView> = {}): BackupView {
  const [volume = "", second = ""] = id.split(/[@#]/);
  const set = id.includes("#") && { set: second, members, consistency: "instant" };
  const common = { replica: "1", lineage: "one", cluster: "c", method: "paused", siblings: [] };
  return { id, volume, atMs: 1_000 * Number(second), isEmpty: false, ...common, ...set, ...fields };
}

function choose(
  backups: readonly (string | BackupView)[],
  wanted: { id?: string; atMs?: number } = {},
  ofFiles: Partial<StorageLocation> = {},
) {
  const all = backups.map((backup) => (typeof backup === "string" ? parse(backup) : backup));
  const parts = members.map((member) => ({
    ...member,
    repository: "/repository",
    location: { ...here, ...(member.volume === "files" && ofFiles) },
    all: all.filter(({ volume }) => volume === member.volume),
  }));
  const chosen = chooseProjectBackup(parts, { name: "shop", nowMs: 1e6, ...wanted });
  return [[...chosen.backups.values()].map(({ id }) => id).join(" "), chosen.warnings.join("\n")];
}

t.test("the newest backup that has all volumes is chosen", async (t) => {
  const both = ["db#1", "files#1", "db#2", "files#2"];
  t.strictSame(choose(both), ["db#2 files#2", ""]);
  t.strictSame(choose(both, { atMs: 1_000 }), ["db#1 files#1", ""]);
  t.strictSame(choose(both, { id: "files#1" }), ["db#1 files#1", ""]);
  matchWhole(t, choose([...both, "db#3"]), ["db#2 files#2", /were skipped.*--snapshot db#3/]);
  matchWhole(t, choose([...both, "db#3", "files#4"], { id: "db#3" }), [
    "db#3 files#2",
    /different times/,
  ]);
});

t.test("the project gets one warning that its newest backup precedes a restore", async (t) => {
  const all = ["db#1", "files#1"].map((id) => parse(id));
  const status = { lineage: "one", cluster: "c", repository: "/repository", sinceMs: 2_000 };
  const parts = members.map((member) => {
    const success = { id: `${member.volume}#1`, atMs: 1_000, bytes: 1 };
    const location = { ...here, backup: { ...status, success } };
    return { ...member, repository: status.repository, location, all };
  });
  const { warnings } = chooseProjectBackup(parts, { name: "shop", nowMs: 1e6 });
  matchWhole(t, warnings, [/may have the data that was replaced/]);
});

t.test("a warning says when the volumes may not match", async (t) => {
  const earlier = ["db@10", "files@12", "db@20", "files@29"];
  matchWhole(t, choose(earlier), ["db@20 files@29", /different times/]);
  matchWhole(t, choose(earlier, { id: "db@10" }), ["db@10 files@12", /different times/]);
  matchWhole(t, choose(["db#1", parse("files#1", { consistency: undefined })]), [
    /db/,
    /no common instant/,
  ]);
});

t.test("a volume that is newer than the backup gets a later one only if it is lost", async (t) => {
  const all = ["db#1", "db#2", "files#2"];
  matchWhole(t, choose(all, { id: "db#1" }), [/^db#1$/, /also of files/]);
  t.equal(choose(all, { id: "db#1" }, { lost: "node_removed" })[0], "db#1 files#2");
});

t.test("it guesses neither between unrelated data nor about vanished backups", async (t) => {
  const reset = parse("files#2", { lineage: "two" });
  t.throws(() => choose(["db#1", "files#1", "db#2", reset]), /Unrelated data/);
  const success = { id: "files#1", atMs: 1_000, bytes: 1 };
  const backup = { lineage: "one", cluster: "c", repository: "/repository", sinceMs: 0, success };
  t.throws(() => choose(["db#1"], {}, { backup } as never), /no backup of files/);
  t.throws(() => choose([]), /shop has no backup/);
  t.throws(() => choose(["db#1"], { id: "other" }), /shop has no backup other/);
});

t.test("each volume gets the backup that belongs to the chosen one", async (t) => {
  const alone = { members: members.slice(0, 1) };
  const cases: Record<string, readonly [readonly (string | BackupView)[], string, string?]> = {
    "a later backup without a set is not complete": [["db#1", "files#1", "db@2"], "db#1 files#1"],
    "a set does not wait for a volume that is no member": [
      ["db#1", "files#1", parse("db#2", alone)],
      "db#2 files#1",
    ],
    "the set decides after a clock has gone back": [
      ["db#2", "files#2", parse("db#3", { atMs: 1_000 }), parse("files#3", { atMs: 1_000 })],
      "db#2 files#2",
      "db#2",
    ],
    "without a set, the nearest in time": [
      ["db@10", "db@20", "files@19"],
      "db@20 files@19",
      "files@19",
    ],
    "the named one, also if it lacks a sibling": [
      ["db@10", "files@12", parse("db@20", { siblings: ["log"] })],
      "db@20 files@12",
      "db@20",
    ],
  };
  for (const [name, [all, expected, id]] of Object.entries(cases))
    t.equal(choose(all, id === undefined ? {} : { id })[0], expected, name);
});
