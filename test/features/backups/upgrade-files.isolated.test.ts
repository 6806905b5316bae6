// What an upgrade of PostgreSQL deletes in its volume, and what it keeps.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import { revertFiles } from "../../../src/features/backups/io/databases/kept-files.ts";
import { findScratchPath } from "../../../src/features/backups/io/databases/restore-files.ts";
import { deleteAbandonedDumps } from "../../../src/features/backups/io/upgrade/abandoned-dumps.ts";
import { clearDataDirectory } from "../../../src/features/backups/io/upgrade/upgrade-files.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { createBackedUpNode, options } from "./backed-up-node.ts";

async function arrange(t: Test) {
  const { deps, mountpoint } = await createBackedUpNode(t);
  mkdirSync(`${mountpoint}/pgdata/base`, { recursive: true });
  writeFileSync(`${mountpoint}/pgdata/PG_VERSION`, "15");
  const plain = restoreOf("shop", { volume: "data", hadData: true });
  const subject = { restore: { ...plain, upgrade: { target: "/data" } }, data: plain.data[0] };
  const dump = await findScratchPath(deps, subject, "dump", options);
  return { deps, mountpoint, subject, dump };
}

t.test("only the data directory is emptied, and only if there is a dump", async (t) => {
  const { deps, mountpoint, subject, dump } = await arrange(t);
  const rows = readFileSync(`${mountpoint}/rows`, "utf8");
  await t.rejects(clearDataDirectory(deps, subject, options), /does not have the dump/);
  writeFileSync(dump, "dump");
  await clearDataDirectory(deps, subject, options);
  t.strictSame(readdirSync(`${mountpoint}/pgdata`), []);
  t.equal(readFileSync(`${mountpoint}/rows`, "utf8"), rows);

  writeFileSync(`${mountpoint}/rows`, "written by the new version");
  await revertFiles(deps, subject, options);
  t.equal(readFileSync(`${mountpoint}/rows`, "utf8"), rows, "the kept file was not written to");
  t.strictSame(readdirSync(`${mountpoint}/pgdata`), ["PG_VERSION", "base"]);
});

t.test("the dump of an upgrade that has ended is deleted", async (t) => {
  const { deps, dump } = await arrange(t);
  writeFileSync(dump, "dump");
  await deleteAbandonedDumps(deps);
  t.notOk(existsSync(dump));
});
