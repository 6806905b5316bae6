import {
  chmodSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import t, { type Test } from "tap";
import { type Header, pack } from "tar-stream";
import {
  type CopyEndpoint,
  copyBasename,
  resolveCopyDestination,
} from "../../../src/cli/exec/cp/destination.ts";
import { packPath } from "../../../src/cli/exec/cp/pack.ts";
import { unpack } from "../../../src/cli/exec/cp/unpack.ts";
import { parseListenAddresses } from "../../../src/cli/exec/port-forward/local-ports.ts";
import { parsePortPair } from "../../../src/cli/exec/port-forward/port-pairs.ts";
import { codeOf } from "../../../src/lib/index.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const defaults = { keepsOwners: false, onSkipped: () => undefined };

t.test("the destination of a copy follows the rules of docker cp", async (t) => {
  const destination = (
    from: string,
    kind: CopyEndpoint["kind"],
    to: string,
    found: CopyEndpoint["kind"],
  ) => {
    const source = { text: from, path: "/s/a", kind, name: copyBasename(from) };
    try {
      const { folder, name } = resolveCopyDestination(source, {
        text: to,
        path: "/d/b",
        kind: found,
      });
      return `${folder} ${name}`;
    } catch (error) {
      return codeOf(error);
    }
  };
  t.equal(destination("a", "file", "b", undefined), "/d b");
  t.equal(destination("a", "file", "b/", undefined), "not_found");
  t.equal(destination("a", "file", "b", "file"), "/d b");
  t.equal(destination("a", "file", "b/", "file"), "conflict");
  t.equal(destination("a", "file", "b", "folder"), "/d/b a");
  t.equal(destination("a", "file", "b", "other"), "usage");
  t.equal(destination("a", "folder", "b/", undefined), "/d b");
  t.equal(destination("a/.", "folder", "b", undefined), "/d b");
  t.equal(destination("a", "folder", "b", "file"), "conflict");
  t.equal(destination("a/", "folder", "b", "folder"), "/d/b a");
  t.equal(destination("a/.", "folder", "b", "folder"), "/d/b .");
  t.equal(destination("/", "folder", "b", "folder"), "/d/b .");
});

t.test("packing and unpacking preserves bytes, modes, times and links", async (t) => {
  const [from, to] = [shortDirectory(t), shortDirectory(t)];
  const long = `${"ü".repeat(100)}.txt`;
  const large = Buffer.alloc(1_000_001, "0123456");
  mkdirSync(join(from, "closed"));
  writeFileSync(join(from, "closed", long), large);
  writeFileSync(join(from, "empty"), "");
  writeFileSync(join(from, "run"), "#!/bin/sh");
  chmodSync(join(from, "run"), 0o4751);
  utimesSync(join(from, "run"), 1_000, 1_000);
  linkSync(join(from, "run"), join(from, "same"));
  symlinkSync("../nowhere", join(from, "link"));
  chmodSync(join(from, "closed"), 0o555);
  const archive = packPath(from, { name: "a", ...defaults });
  await unpack(archive, { folder: to, name: "b", root: "a", ...defaults });
  const stat = (name: string) => lstatSync(join(to, "b", name));
  t.strictSame(readdirSync(join(to, "b")), ["closed", "empty", "link", "run", "same"]);
  t.ok(readFileSync(join(to, "b", "closed", long)).equals(large));
  t.equal(stat("closed").mode & 0o7777, 0o555);
  t.match(stat("run"), { mode: 0o100751, mtimeMs: 1_000_000, ino: stat("same").ino }, "not setuid");
  t.equal(readlinkSync(join(to, "b", "link")), "../nowhere");
  for (const folder of [from, join(to, "b")]) chmodSync(join(folder, "closed"), 0o755);
});

t.test("packing stops when the reader does, and rejects a name that is not UTF-8", async (t) => {
  const from = shortDirectory(t);
  writeFileSync(join(from, "large"), Buffer.alloc(5_000_000));
  let chunks = 0;
  for await (const _ of packPath(from, { name: ".", ...defaults })) {
    chunks += 1;
    if (chunks === 3) break;
  }
  writeFileSync(Buffer.from(`${from}/caf\xe9`, "latin1"), "");
  await t.rejects(buffer(packPath(from, { name: ".", ...defaults })), /"caf.*is not UTF-8/);
});

type Entry = Partial<Header> & { readonly name: string };

function createArchive(entries: readonly Entry[]): AsyncIterable<Uint8Array> {
  const archive = pack();
  for (const entry of entries) {
    if (entry.type === undefined) archive.entry({ ...entry }, "theirs");
    else archive.entry({ ...entry });
  }
  archive.finalize();
  return archive as AsyncIterable<Uint8Array>;
}

/** Creates a destination, and files next to it that must not change. */
function setUp(t: Test) {
  const top = shortDirectory(t);
  const [folder, outside] = [join(top, "to"), join(top, "outside")];
  for (const path of [folder, outside]) mkdirSync(path);
  for (const path of [folder, outside]) writeFileSync(join(path, "kept"), "ours");
  const snapshot = () =>
    [top, outside, join(outside, "kept"), join(folder, "kept")].map((path) => {
      const stats = lstatSync(path);
      return [
        stats.mode,
        stats.nlink,
        stats.isFile() ? readFileSync(path, "utf8") : readdirSync(path),
      ];
    });
  return { folder, outside, look: snapshot };
}

t.test("no archive changes anything outside its destination", async (t) => {
  const out = { name: "a/out", type: "symlink", linkname: "../../outside" } as const;
  const toKept = { ...out, linkname: "../../outside/kept" };
  const cases: Record<string, readonly [readonly Entry[], RegExp | undefined]> = {
    "a name with ..": [[{ name: "a/../../outside/kept" }], /points outside/],
    "a name outside the requested root": [[{ name: "kept" }], /points outside/],
    "an absolute name": [[{ name: "/kept" }], /points outside/],
    "a file behind a link": [[out, { name: "a/out/kept" }], /is a file or a link/],
    "a folder over a link": [[out, { name: "a/out", type: "directory", mode: 0o707 }], /or a link/],
    "a link over a folder": [[{ name: "a/out", type: "directory" }, out], /is a folder/],
    "a root that is a link": [
      [{ ...out, name: "a", linkname: "../outside" }, { name: "a/kept" }],
      /or a link/,
    ],
    "a hard link with ..": [[{ ...toKept, type: "link" }], /points outside/],
    "a hard link behind a link": [
      [out, { name: "a/b", type: "link", linkname: "a/out/kept" }],
      /points outside/,
    ],
    "a file over a link": [[toKept, { name: "a/out", mode: 0o707 }], undefined],
  };
  for (const [what, [entries, refusal]] of Object.entries(cases)) {
    const { folder, look: snapshot } = setUp(t);
    const before = snapshot();
    const unpacking = unpack(createArchive(entries), { folder, name: "a", root: "a", ...defaults });
    if (refusal === undefined) await unpacking;
    else await t.rejects(unpacking, refusal, what);
    t.strictSame(snapshot(), before, what);
  }
});

t.test("an interrupted copy keeps the file that it would replace", async (t) => {
  const { folder } = setUp(t);
  const whole = await buffer(createArchive([{ name: "kept" }]));
  async function* broken() {
    yield whole.subarray(0, 515);
    await new Promise((resolve) => setImmediate(resolve));
    throw new Error("the line is cut");
  }
  await t.rejects(unpack(broken(), { folder, name: "kept", root: "kept", ...defaults }), /is cut/);
  t.strictSame(readdirSync(folder), ["kept"]);
  t.equal(readFileSync(join(folder, "kept"), "utf8"), "ours");
});

t.test("ports and addresses are parsed as in kubectl", async (t) => {
  t.strictSame(
    ["80", "8080:80", ":80", "0:80"].map((text) => parsePortPair(text).local),
    [80, 8080, 0, 0],
  );
  for (const text of ["", "http", "80:", "1:0", "65536:1", "53/udp", "1:2:3"]) {
    t.throws(() => parsePortPair(text), /is not a pair of TCP ports/, text);
  }
  t.strictSame(
    parseListenAddresses("localhost,::").map(({ host }) => host),
    ["127.0.0.1", "::1", "::"],
  );
  t.throws(() => parseListenAddresses("example.test"), /not "example.test"/);
});
