import t from "tap";
import { listDumpedPaths } from "../../../src/features/backups/io/databases/dumped-files.ts";

t.test("a restore skips only what is in the data directory, except for the dump", async (t) => {
  const names = ["base", "pg", "pg/PG_VERSION", "pg/base", "pg/base/PG_VERSION", "pg/odd*name"];
  const paths = ["", ...names, "pg/dumps", "pg/dumps/all.sql", "pg/pg_wal"].map((name) =>
    `/_data/${name}`.replace(/\/$/, ""),
  );
  t.strictSame(listDumpedPaths(paths, { type: "postgres", file: "pg/dumps/all.sql" }), [
    "/_data/pg/base",
    "/_data/pg/pg_wal",
  ]);
  for (const type of ["mysql", "sqlite"] as const)
    t.strictSame(listDumpedPaths(paths, { type, file: "dump" }), [], type);
});
