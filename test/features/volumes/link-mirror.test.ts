import { execSync } from "node:child_process";
import { existsSync, lstatSync, mkdirSync, readdirSync, rmSync } from "node:fs";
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
  return linkFiles({ runtime: {}, clock, logger, ...options }, request, options);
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

const hide = (name: string) =>
  `touch -r ${name} ../time; echo 2 >${name}; touch -r ../time ${name}`;
const changes = [
  [":", false],
  ["echo 2 >single; echo 22 >shared", false],
  ["echo 1 >new; ln new also-new; rm single link", false],
  ["mv single moved", false],
  [hide("single"), true],
  [hide("shared"), true],
  [`${hide("single")}; ln single a; ln single z`, true],
] as const;

for (const [change, isHidden] of changes) {
  for (const when of ["during", "after"]) {
    t.test(`ctimes count if they alone show a change: "${change}" ${when} a backup`, async (t) => {
      const { root, links } = arrange(
        t,
        "echo 1 | tee single shared; ln shared twin; ln -s x link",
      );
      let history: ReturnType<LinkMirror["release"]> | undefined;
      // A change within one tick of the file system's clock has no time of its own.
      const now = () => sh("touch ../now; stat -c %z ../now", root);
      const run = (script: string) => {
        for (const before = now(); now() === before;);
        sh(script, root);
      };
      const backUp = (script?: string) => {
        rmSync(links, { recursive: true });
        const mirror = new LinkMirror({ root, links, history });
        mirror.update({ settledBeforeMs: 0, keepsDeleted: false });
        const { needsCtime } = mirror.summarize();
        if (script) run(script);
        history = mirror.release();
        return needsCtime;
      };
      t.ok(backUp(), "nothing is known of the time before");
      t.notOk(backUp(when === "during" ? change : undefined));
      if (when === "after") run(change);
      t.strictSame([backUp(), backUp()], [isHidden, false]);
      t.equal(lstatSync(`${root}/twin`).nlink, 2, "the links are gone");
    });
  }
}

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
