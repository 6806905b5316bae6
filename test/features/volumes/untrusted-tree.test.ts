import { AsyncLocalStorage, createHook } from "node:async_hooks";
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
import { messageOf } from "../../../src/lib/index.ts";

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

/**
 * Runs `work`, and calls `interfere` just before its file system request number `step`. No request
 * is in progress then, so several changes appear as one.
 */
async function interfereAt<T>(step: number, interfere: () => void, work: () => Promise<T>) {
  const isInWork = new AsyncLocalStorage<true>();
  let requests = 0;
  const hook = createHook({
    init(_id, type) {
      if (type !== "FSREQPROMISE" || !isInWork.getStore()) return;
      requests += 1;
      if (requests === step) interfere();
    },
  }).enable();
  try {
    const result = await isInWork.run(true, work);
    return { result, hasInterfered: requests >= step };
  } finally {
    hook.disable();
  }
}

t.test("openSubpath stays inside while a directory is swapped with a symlink", async (t) => {
  const { root } = createVolume(t);
  const swap = () => {
    renameSync(join(root, "dir"), join(root, "spare"));
    renameSync(join(root, "absolute"), join(root, "dir"));
    renameSync(join(root, "spare"), join(root, "absolute"));
  };
  const read = async () => {
    await using handle = await openSubpath(root, "dir/file");
    return readFileSync(pathOfHandle(handle), "utf8");
  };
  const outcomes = new Set<string>();
  for (let step = 1; ; step += 1) {
    const { result, hasInterfered } = await interfereAt(step, swap, () => read().catch(messageOf));
    if (!hasInterfered) break;
    outcomes.add(result);
    swap();
  }
  t.strictSame(
    [...outcomes],
    [
      "the subPath dir/file leads outside the volume",
      "the symlink dir leads outside the volume, or nowhere",
      "inside",
    ],
  );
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
