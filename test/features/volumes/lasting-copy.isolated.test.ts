// A copy that is kept from release to release has the tree as it was, whatever it shares or reuses.

import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import t from "tap";
import {
  assembleCopy,
  openLastingCopy,
} from "../../../src/features/volumes/io/databases/lasting-copy.ts";
import { type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";

const options = { signal: new AbortController().signal };
const deps = { clock: systemClock, runtime: {} } as never;
const names = ["a", "b", "c", "d/e", "d/f", "g/h/i"];

function change(root: string, random: Random): void {
  const pick = () => join(root, names[randomBelow(random, names.length)] ?? "");
  const [path, other] = [pick(), pick()];
  const bytes = Buffer.alloc(randomBelow(random, 300_000), randomBelow(random, 256));
  for (const each of [path, other]) fs.mkdirSync(join(each, ".."), { recursive: true });
  if (!fs.lstatSync(path, { throwIfNoEntry: false })?.isFile()) {
    fs.rmSync(path, { force: true });
    fs.writeFileSync(path, bytes);
    return;
  }
  const replaceOther = (create: () => void) => {
    if (other === path) return;
    fs.rmSync(other, { force: true });
    create();
  };
  const changes = [
    () => fs.writeFileSync(path, bytes.subarray(0, 100), { flag: "r+" }),
    () => fs.appendFileSync(path, bytes),
    () => fs.truncateSync(path, bytes.length),
    () => fs.chmodSync(path, 0o600 + randomBelow(random, 64)),
    () => fs.rmSync(path),
    () => fs.renameSync(path, other),
    () => replaceOther(() => fs.linkSync(path, other)),
    () => replaceOther(() => fs.symlinkSync("a", other)),
  ];
  changes[randomBelow(random, changes.length)]?.();
}

function describeTree(root: string): string {
  const files = "-type f -printf '%p %m %n %s ' -exec sha1sum {} ';'";
  const script = `find . ${files} -o -printf '%p %y %m %l\\n' | sort`;
  return execFileSync("sh", ["-c", script], { cwd: root, encoding: "utf8" });
}

for (const seed of [1, 2]) {
  t.test(`each of the last copies is the tree of its time, with seed ${seed}`, async (t) => {
    const [directory, random] = [t.testdir({ root: {} }), seededRandom(seed)];
    const root = join(directory, "root");
    const kept: { readonly path: string; readonly tree: string }[] = [];
    for (let round = 0; round < 5; round += 1) {
      for (let count = 0; count < 6; count += 1) change(root, random);
      const path = join(directory, `copy${round}`);
      const outdated = kept.length > 2 ? kept.shift() : undefined;
      const request = {
        ...{ root, directory: path, base: kept.at(-1)?.path, clones: false },
        reuse: async () => outdated && fs.renameSync(outdated.path, path),
        listContainers: async () => [],
      };
      await using copy = await openLastingCopy(deps, request, options);
      await copy.update(options);
      change(root, random);
      await copy.settle([], options);
      await copy.capture(options);
      await copy.finish();
      kept.push({ path, tree: describeTree(root) });
    }
    for (const { path, tree } of kept)
      t.equal(describeTree(await assembleCopy(path, `${path}-restored`, options)), tree);
  });
}
