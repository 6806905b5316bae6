import { execSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync } from "node:fs";
import t, { type Test } from "tap";
import { linkFiles } from "../../../src/features/volumes/io/databases/link-files.ts";
import { LinkMirror } from "../../../src/features/volumes/io/databases/link-mirror.ts";
import { silentLogger as logger } from "../../../src/lib/index.ts";
import { findProgram } from "../../../src/lib/io/find-program.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { createFiles, describeFiles } from "../backups/files.ts";

const options = { signal: new AbortController().signal };
const notRoot = process.getuid?.() !== 0 && "needs root";
const lacksTools =
  notRoot || (!(findProgram("setfacl") && findProgram("setfattr")) && "needs acl and attr");
const sh = (script: string, cwd: string) => execSync(script, { cwd, encoding: "utf8" });
const list = (root: string) =>
  sh("find . -mindepth 1 -printf '%P:%y\\n' | sort | xargs", root).trim();

function arrange(t: Test, script: string) {
  const parent = shortDirectory(t);
  const [root, links, host] = [`${parent}/root`, `${parent}/links`, `${parent}/host`];
  for (const directory of [root, host]) mkdirSync(directory);
  sh(script, root);
  const mirror = new LinkMirror({ root, links, except: ["/app.db"] });
  const update = (change: string, keepsDeleted: boolean) => {
    sh(change, root);
    mirror.update({ settledBeforeMs: 0, keepsDeleted });
    return list(links);
  };
  return { root, links, host, update };
}

function link(root: string, parent: string) {
  const request = {
    parent,
    trees: [{ root }],
    listContainers: async () => [],
    histories: new Map(),
  };
  return linkFiles({ runtime: {}, clock, logger }, request, options);
}

t.test("a pass follows the tree, or keeps what was deleted", async (t) => {
  const { links, update } = arrange(t, "mkdir old; touch app.db a old/b; echo 1 >c");
  t.equal(update(":", false), "a:f c:f old/b:f old:d");
  t.equal(update("rm a; touch d", false), "c:f d:f old/b:f old:d");
  t.equal(update("rm -r old d; echo 2 >e; mv e c", true), "c:f d:f old/b:f old:d");
  t.equal(sh("cat c", links), "2\n", "a file that was replaced has its new content");
});

t.test("a pass writes through no symbolic link that a directory has replaced", async (t) => {
  const { host, update } = arrange(t, "ln -s ../host entry");
  t.equal(update(":", true), "entry:l");
  t.equal(update("rm entry; mkdir entry; touch entry/file", true), "entry/file:f entry:d");
  t.equal(update("rm -r entry; ln -s ../host entry", true), "entry:l");
  t.strictSame(readdirSync(host), []);
});

t.test("links keep owners, ACLs and attributes", { skip: lacksTools }, async (t) => {
  const root = shortDirectory(t);
  sh(createFiles, root);
  const expected = sh(describeFiles, root);
  await using linked = await link(root, shortDirectory(t));
  await linked.finish();
  // Each file has one more link.
  const describeLinks = describeFiles.replaceAll("%n", "");
  t.equal(sh(describeLinks, linked.base + root), sh(describeLinks, root));
  await linked[Symbol.asyncDispose]();
  t.equal(sh(describeFiles, root), expected, "the originals are as they were");
});

t.test("data on another mount gets its links beside it", { skip: notRoot }, async (t) => {
  const [disk, parent] = [shortDirectory(t), shortDirectory(t)];
  sh(`mount -t tmpfs disk ${disk}; mkdir ${disk}/data; touch ${disk}/data/file`, "/");
  try {
    await t.rejects(link(disk, parent), /is a mount point/);
    const linked = await link(`${disk}/data`, parent);
    t.ok(existsSync(`${linked.base}${disk}/data/file`));
    await linked[Symbol.asyncDispose]();
    t.strictSame([readdirSync(disk), readdirSync(parent)], [["data"], []]);
  } finally {
    sh(`umount ${disk}`, "/");
  }
});
