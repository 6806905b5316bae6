// The files that a restore replaces, from the moment that it keeps them until they are back.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import t, { type Test } from "tap";
import { keepFiles, revertFiles } from "../../../src/features/backups/io/databases/kept-files.ts";
import type { RestoredData } from "../../../src/model/state/backups/restore-record.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { createBackedUpNode, options } from "./backed-up-node.ts";

async function arrange(t: Test) {
  const node = await createBackedUpNode(t);
  const stepsOf = (data: Partial<RestoredData>) => {
    const restore = restoreOf("shop", data);
    const subject = { restore, data: restore.data[0] };
    return {
      keep: () => keepFiles(node.deps, subject, options),
      revert: () => revertFiles(node.deps, subject, options),
    };
  };
  return { ...node, stepsOf };
}

/** As a restore does, it deletes the file and does not write to it. */
function replace(file: string): void {
  rmSync(file);
  writeFileSync(file, "restored");
}

t.test("a repeated step keeps the original files, not the restored ones", async (t) => {
  const { stepsOf, mountpoint, root } = await arrange(t);
  writeFileSync(`${root}/app.db`, "present");
  for (const [volume, file] of [
    [`${root}/app.db`, `${root}/app.db`],
    ["data", `${mountpoint}/rows`],
  ] as const) {
    const { keep, revert } = stepsOf({ volume, hadData: true });
    await keep();
    replace(file);
    await keep();
    await revert();
    t.equal(readFileSync(file, "utf8"), "present", volume);
  }
});

t.test("a restore that is undone before it has kept anything deletes nothing", async (t) => {
  const { stepsOf, mountpoint, hostPath } = await arrange(t);
  for (const volume of ["data", hostPath]) await stepsOf({ volume, hadData: true }).revert();
  t.strictSame([readdirSync(mountpoint), readdirSync(hostPath)], [["rows"], ["rows"]]);
});

t.test("where there was no data, an undone restore leaves none to start on", async (t) => {
  const { stepsOf, a, root, hostPath } = await arrange(t);
  for (const volume of ["data", hostPath]) {
    const { keep, revert } = stepsOf({ volume });
    await keep();
    await revert();
  }
  t.ok(a.local.isIncomplete("data"));
  t.strictSame(readdirSync(root), ["volume"], "the host path is gone, and nothing was kept");
});

t.test("an undone restore spares files that the cluster does not count as data", async (t) => {
  const { stepsOf, root } = await arrange(t);
  mkdirSync(`${root}/foreign`);
  writeFileSync(`${root}/foreign/rows`, "of another program");
  await stepsOf({ volume: `${root}/foreign` }).revert();
  t.ok(existsSync(`${root}/foreign/rows`));
});

t.test("the files of a pool are left to its snapshot", async (t) => {
  const { stepsOf, a, root } = await arrange(t);
  const { keep, revert } = stepsOf({ volume: "data", hadData: true, group: "pool" });
  await keep();
  t.strictSame(readdirSync(root).sort(), ["host", "volume"]);
  a.store.find = () => Promise.reject(new Error("the pool is not mounted"));
  await t.resolves(revert(), "they need not be in reach");
});

t.test("a directory that comes back inherits no setgid bit", async (t) => {
  const { stepsOf, mountpoint, root } = await arrange(t);
  mkdirSync(`${mountpoint}/sub`, { mode: 0o700 });
  for (const path of [root, mountpoint]) chmodSync(path, 0o2750);
  const { keep, revert } = stepsOf({ volume: "data", hadData: true });
  await keep();
  await revert();
  const modes = [mountpoint, `${mountpoint}/sub`].map((path) => statSync(path).mode & 0o7777);
  t.strictSame(modes, [0o2750, 0o700]);
});
