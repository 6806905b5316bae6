import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import {
  grantGroup,
  openSubpath,
  pathOfHandle,
} from "../../../src/features/volumes/io/pods/untrusted-tree.ts";

const modeOf = (...parts: string[]) => statSync(join(...parts)).mode & 0o7777;

function createVolume(t: Test) {
  const base = t.testdir({ volume: { dir: { file: "inside" } }, outside: { file: "outside" } });
  const [root, outside] = [join(base, "volume"), join(base, "outside")];
  symlinkSync("dir", join(root, "alias"));
  symlinkSync(outside, join(root, "absolute"));
  symlinkSync("../outside", join(root, "relative"));
  symlinkSync("../outside/new", join(root, "dangling"));
  return { root, outside };
}

t.test(
  "openSubpath creates directories with the root's mode, and follows inner symlinks",
  async (t) => {
    const { root } = createVolume(t);
    chmodSync(root, 0o2777);
    await using _created = await openSubpath(root, "alias/a/b");
    t.equal(modeOf(root, "dir/a/b"), 0o2777);
    await using file = await openSubpath(root, "alias/file");
    t.equal(readFileSync(pathOfHandle(file), "utf8"), "inside");
  },
);

t.test("openSubpath refuses paths that leave the volume, and creates nothing there", async (t) => {
  const { root, outside } = createVolume(t);
  for (const subpath of ["absolute", "relative/new", "dangling/a", "../outside", outside])
    await t.rejects(openSubpath(root, subpath), /outside the volume/, subpath);
  t.same(readdirSync(outside), ["file"]);
});

t.test("openSubpath stays inside while a directory is swapped with a symlink", async (t) => {
  const { root } = createVolume(t);
  const swap = () => {
    for (const [from, to] of [
      ["dir", "spare"],
      ["absolute", "dir"],
      ["spare", "absolute"],
    ] as const)
      renameSync(join(root, from), join(root, to));
  };
  const seen = new Set<string>();
  // Each round swaps later than the one before, until the swap comes after the last step.
  for (let delay = 0, isDone = false; !isDone; delay += 1) {
    const opening = openSubpath(root, "dir/file").then(
      (handle) => {
        isDone = true;
        return handle;
      },
      () => undefined,
    );
    for (let turn = 0; turn < delay; turn += 1) await new Promise(setImmediate);
    swap();
    await using handle = await opening;
    if (handle) seen.add(readFileSync(pathOfHandle(handle), "utf8"));
    swap();
  }
  t.same([...seen], ["inside"]);
});

t.test(
  "grantGroup changes the whole tree but no symlink's target, or trusts a granted root",
  async (t) => {
    const { root, outside } = createVolume(t);
    const options = { gid: statSync(root).gid, signal: new AbortController().signal };
    chmodSync(join(outside, "file"), 0o600);
    mkdirSync(join(root, "private"), 0o700);
    await grantGroup(root, { ...options, checksRootOnly: true });
    t.same([modeOf(root, "private"), modeOf(outside, "file")], [0o2770, 0o600]);
    writeFileSync(join(root, "private/late"), "", { mode: 0o400 });
    await grantGroup(root, { ...options, checksRootOnly: true });
    t.equal(modeOf(root, "private/late"), 0o400);
    await grantGroup(root, { ...options, checksRootOnly: false });
    t.equal(modeOf(root, "private/late"), 0o660);
  },
);
