import fs from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { basename, join } from "node:path";
import { mock } from "node:test";
import t, { type Test } from "tap";
import {
  createAtomic,
  createDirectorySync,
  removeFileSync,
  syncDirectory,
  syncEntries,
  writeFileAtomic,
  writeFileAtomicSync,
  writeFileInPlaceSync,
} from "../../src/lib/io/atomic-file.ts";

/** Records the syncs and renames in a new directory, and lets the real calls run. */
async function trace(t: Test, { syncError = "" } = {}) {
  const root = t.testdir({ file: "old" });
  const at = (name: string) => join(root, name);
  const calls: string[] = [];
  const onSync = (descriptor: number) => {
    if (syncError) throw Object.assign(new Error(syncError), { code: syncError });
    const { ino } = fs.fstatSync(descriptor);
    const names = [".", ...fs.readdirSync(root, { recursive: true, encoding: "utf8" })];
    calls.push(`sync ${names.find((name) => fs.lstatSync(at(name)).ino === ino)}`);
  };
  const { fsyncSync, renameSync } = fs;
  const sync = (descriptor: number) => {
    onSync(descriptor);
    fsyncSync(descriptor);
  };
  const rename = (from: string, to: string) => {
    calls.push(`rename to ${basename(to)}`);
    renameSync(from, to);
  };
  await using handle = await fs.promises.open(root);
  mock.method(Object.getPrototypeOf(handle), "sync", async function (this: FileHandle) {
    sync(this.fd);
  });
  mock.method(fs, "fsyncSync", sync);
  mock.method(fs, "renameSync", rename);
  mock.method(fs.promises, "rename", async (from: string, to: string) => rename(from, to));
  syncBuiltinESMExports();
  t.teardown(() => {
    mock.reset();
    syncBuiltinESMExports();
  });
  const contents = () =>
    Object.fromEntries(
      fs.readdirSync(root).map((name) => [name, fs.readFileSync(at(name), "utf8")]),
    );
  return { at, calls, contents };
}

const modeOf = (path: string) => fs.statSync(path).mode & 0o777;

for (const write of [writeFileAtomicSync, writeFileAtomic]) {
  t.test(`${write.name} syncs the file, renames it, then syncs the directory`, async (t) => {
    const { at, calls, contents } = await trace(t);
    await write(at("file"), "new");
    t.strictSame(calls, ["sync file.new", "rename to file", "sync ."]);
    t.strictSame(contents(), { file: "new" });
    t.equal(modeOf(at("file")), 0o600);
  });

  t.test(`${write.name} leaves only the old file when the sync fails`, async (t) => {
    const { at, contents } = await trace(t, { syncError: "EIO" });
    await t.rejects(async () => write(at("file"), "new"), { code: "EIO" });
    t.strictSame(contents(), { file: "old" });
  });

  t.test(`${write.name} replaces a leftover temporary file without following it`, async (t) => {
    const { at, contents } = await trace(t);
    fs.symlinkSync("file", at("other.new"));
    await write(at("other"), "new");
    t.strictSame(contents(), { file: "old", other: "new" });
  });

  t.test(
    `${write.name} spares a user's PATH.new, and sets the mode despite the umask`,
    async (t) => {
      const { at, contents } = await trace(t);
      fs.writeFileSync(at("file.new"), "theirs");
      const umask = process.umask(0o077);
      t.teardown(() => process.umask(umask));
      await write(at("file"), "new", { isShared: true, mode: 0o755 });
      t.strictSame(contents(), { file: "new", "file.new": "theirs" });
      t.equal(modeOf(at("file")), 0o755);
    },
  );

  t.test(`${write.name} does not sync a volatile file`, async (t) => {
    const { at, calls } = await trace(t);
    await write(at("file"), "new", { isVolatile: true });
    t.strictSame(calls, ["rename to file"]);
  });
}

t.test(
  "overlapping writes take effect in order, and a broken stream changes nothing",
  async (t) => {
    const { at, contents } = await trace(t);
    async function* broken() {
      yield Buffer.from("half");
      throw new Error("cut off");
    }
    const writes = ["first", broken(), "last", broken()].map((each) =>
      writeFileAtomic(at("file"), each),
    );
    const outcomes = (await Promise.allSettled(writes)).map(({ status }) => status);
    t.strictSame(outcomes, ["fulfilled", "rejected", "fulfilled", "rejected"]);
    t.strictSame(contents(), { file: "last" });
  },
);

t.test("createAtomic syncs a whole tree before it gets its name", async (t) => {
  const { at, calls } = await trace(t);
  await createAtomic(at("tree"), async (draft) => {
    fs.mkdirSync(join(draft, "bin"), { recursive: true });
    fs.writeFileSync(join(draft, "bin/a"), "");
    fs.symlinkSync("../file", join(draft, "link"));
  });
  t.strictSame(calls.splice(-2), ["rename to tree", "sync ."]);
  t.strictSame(calls.sort(), ["sync tree.new", "sync tree.new/bin", "sync tree.new/bin/a"]);
});

t.test("a write in place follows a symlink, keeps the mode and syncs no device", async (t) => {
  const { at, calls, contents } = await trace(t);
  fs.chmodSync(at("file"), 0o640);
  fs.symlinkSync("file", at("link"));
  writeFileInPlaceSync(at("link"), "new");
  writeFileInPlaceSync("/dev/null", "new");
  t.strictSame(calls, ["sync file", "sync ."]);
  t.strictSame(contents(), { file: "new", link: "new" });
  t.equal(modeOf(at("file")), 0o640);
});

t.test("creating a directory or removing a file syncs each parent that changed", async (t) => {
  const { at, calls } = await trace(t);
  for (const expected of [["sync .", "sync a", "sync ."], []]) {
    createDirectorySync(at("a/b"));
    removeFileSync(at("file"));
    t.strictSame(calls.splice(0), expected);
  }
});

t.test("a failed directory sync is reported", async (t) => {
  const { at } = await trace(t, { syncError: "EIO" });
  t.throws(() => removeFileSync(at("file")), { code: "EIO" });
});

t.test("a file system that cannot sync directories is still usable", async (t) => {
  const { at, contents } = await trace(t, { syncError: "EINVAL" });
  removeFileSync(at("file"));
  t.strictSame(contents(), {});
});

for (const syncError of ["ENOTSUP", "ENOSYS", "EBADF"]) {
  t.test(`a directory sync that a mount refuses with ${syncError} is skipped`, async (t) => {
    const { at } = await trace(t, { syncError });
    t.doesNotThrow(() => createDirectorySync(at("a")));
    await t.resolves(syncDirectory(at("a")));
  });
}

t.test("syncEntries skips a file that another program has moved away", async (t) => {
  const { at, calls } = await trace(t);
  await t.resolves(syncEntries([at("moved"), at("file")]));
  t.strictSame(calls, ["sync file"]);
});
