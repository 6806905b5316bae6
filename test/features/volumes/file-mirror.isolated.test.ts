// The copy of a tree that its containers change, or have made hard to copy.

import { execSync } from "node:child_process";
import { once } from "node:events";
import fs, { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { createServer } from "node:net";
import t, { type Test } from "tap";
import {
  finishTree,
  placeFiles,
} from "../../../src/features/volumes/io/databases/assemble-tree.ts";
import { collectAttributes } from "../../../src/features/volumes/io/databases/copy-attributes.ts";
import { FileMirror } from "../../../src/features/volumes/io/databases/file-mirror.ts";
import { walkTree } from "../../../src/features/volumes/io/databases/walk-tree.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const finalPass = { mapped: new Set<bigint>(), settledBeforeMs: 0, isFinal: true };

/** `script` fills the tree. `../host` is a directory of the host. */
function arrange(t: Test, script: string) {
  const parent = shortDirectory(t);
  const [root, copy] = [`${parent}/root`, `${parent}/copy`];
  for (const name of ["root", "files", "host"]) mkdirSync(`${parent}/${name}`);
  writeFileSync(`${parent}/host/secret`, "of the host");
  const sh = (command: string) => void execSync(command, { cwd: root });
  sh(script);
  const mirror = new FileMirror(`${parent}/files`, [{ root }]);
  const update = () => {
    mirror.update(finalPass);
    return mirror.listings[0] ?? new Map<string, string>();
  };
  return { parent, root, copy, mirror, sh, update };
}

/** Runs `change` once, between the status of `name` and whatever is done with it. */
function changeAfterStatus(t: Test, name: string, change: () => void): void {
  const { lstatSync } = fs;
  const setStatusCall = (call: unknown) => {
    Object.assign(fs, { lstatSync: call });
    syncBuiltinESMExports();
  };
  t.teardown(() => setStatusCall(lstatSync));
  setStatusCall((...args: Parameters<typeof lstatSync>) => {
    const stats = lstatSync(...args);
    if (!String(args[0]).endsWith(`/${name}`)) return stats;
    setStatusCall(lstatSync);
    change();
    return stats;
  });
}

for (const [kind, create] of Object.entries({
  file: "echo rows >entry",
  directory: "mkdir entry",
})) {
  for (const [fate, change] of Object.entries({
    deleted: "rm -r entry",
    "replaced by a link to a directory": "mv entry ../old; ln -s ../host entry",
    "replaced by a link to a file": "mv entry ../old; ln -s ../host/secret entry",
    "replaced by another file": "mv entry ../old; echo other >entry",
  })) {
    t.test(`a ${kind} that is ${fate} during a pass is left out, as a change`, async (t) => {
      const { mirror, sh, update } = arrange(t, `${create}; touch -d @0 .`);
      changeAfterStatus(t, "entry", () => sh(change));
      t.strictSame([...update().keys()], [""]);
      t.ok(mirror.findChange());
    });
  }
}

t.test("a pass ends if a file shrinks while it is read", async (t) => {
  const { parent, root, copy, mirror, sh, update } = arrange(t, "echo many rows >table");
  changeAfterStatus(t, "table", () => sh("printf few >table"));
  placeFiles(update(), copy, `${parent}/files`);
  t.equal(readFileSync(`${copy}/table`, "utf8"), "few".padEnd(10, "\0"));
  t.equal(mirror.findChange(), `${root}/table`);
});

t.test("a tree that has vanished since the last pass counts as changed", async (t) => {
  const { root, mirror, sh, update } = arrange(t, "echo rows >table");
  update();
  t.equal(mirror.findChange(), undefined);
  sh("mv ../root ../moved");
  t.equal(mirror.findChange(), root);
});

t.test("a copy keeps hard links, and does without sockets and vanished pipes", async (t) => {
  const { parent, root, copy, update } = arrange(t, "echo rows >table; ln table link; mkfifo pipe");
  await using server = createServer().listen(`${root}/socket`);
  await once(server, "listening");
  const entries = update();
  t.strictSame([...entries.keys()], ["", "/link", "/pipe", "/table"]);
  placeFiles(entries, copy, `${parent}/files`);
  finishTree(entries, copy);
  t.equal(statSync(`${copy}/link`).ino, statSync(`${copy}/table`).ino);
});

t.test("a copy fails if cp has emptied a file while it copied the attributes", async (t) => {
  const { parent, copy, update } = arrange(t, "echo rows >table");
  const entries = update();
  placeFiles(entries, copy, `${parent}/files`);
  writeFileSync(`${copy}/table`, "");
  t.throws(() => finishTree(entries, copy), /cp has changed the copy of \/table/);
});

t.test("a copy fails if the attributes of its files cannot be collected", async (t) => {
  const { parent, root, copy } = arrange(t, "echo rows >table; touch ../attributes");
  const tree = { root, copy, attributes: `${parent}/attributes` };
  await t.rejects(collectAttributes(tree, { signal: new AbortController().signal }), /cp/);
});

t.test("a walk visits only the selected files", async (t) => {
  const { root } = arrange(t, "mkdir sub; touch sub/app.db sub/film");
  t.strictSame(
    Array.from(walkTree({ root, only: ["/sub/app.db"] }), ({ path }) => path),
    ["", "/sub", "/sub/app.db"],
  );
});
