import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { Readable } from "node:stream";
import t from "tap";
import { pack } from "tar-stream";
import {
  findDatabases,
  watchForDatabases,
} from "../../../src/features/volumes/io/databases/find-database.ts";
import { assert } from "../../../src/lib/index.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const options = { signal: new AbortController().signal };
const sqliteFile = "SQLite format 3\0".padEnd(512, "\0");

t.test("a database is recognized by its files, in a directory and in an archive", async (t) => {
  const cases = [
    ["18/docker/PG_VERSION", "18", "postgres"],
    ["ibdata1", "", "mysql"],
    ["db/WiredTiger", "", "mongodb"],
    ["state/no-extension", sqliteFile, "sqlite"],
    ["text.db", "no database", undefined],
  ] as const;
  for (const [file, content, type] of cases) {
    const root = shortDirectory(t);
    mkdirSync(`${root}/${file}`.replace(/[^/]+$/, ""), { recursive: true });
    writeFileSync(`${root}/${file}`, content);
    const expected = type && { type, file };
    t.strictSame(await findDatabases(root, options), expected ? [expected] : [], file);

    const archive = pack();
    archive.entry({ name: `./${file}` }, content);
    archive.finalize();
    const found: unknown[] = [];
    await Array.fromAsync(
      watchForDatabases(Readable.from(archive), (database) => found.push(database)),
    );
    assert(found.length <= 1, "the archive has one file");
    t.strictSame(found[0], expected, `${file} in an archive`);
  }
});

t.test("a database is recognized in a mount of a single file", async (t) => {
  const file = `${shortDirectory(t)}/app.db`;
  writeFileSync(file, sqliteFile);
  t.strictSame(await findDatabases(file, options), [{ type: "sqlite", file: "app.db" }]);
});

t.test("the search for a database follows no link", async (t) => {
  const [root, outside] = [shortDirectory(t), shortDirectory(t)];
  writeFileSync(`${outside}/app.db`, sqliteFile);
  symlinkSync(outside, `${root}/folder`);
  symlinkSync(`${outside}/app.db`, `${root}/app.db`);
  t.strictSame(await findDatabases(root, options), []);
});
