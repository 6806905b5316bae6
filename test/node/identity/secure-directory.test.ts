import { spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { listenPrivately } from "../../../src/lib/io/private-socket.ts";
import { ensureSecureDirectory } from "../../../src/node/identity/secure-directory.ts";

const parent = mkdtempSync(join(tmpdir(), "skein-own-"));
t.teardown(() => rmSync(parent, { recursive: true }));
const modeOf = (path: string) => statSync(path).mode & 0o7777;
const isRoot = process.getuid?.() === 0;
const asRoot = isRoot ? {} : { skip: "needs root for chown" };

/** Creates a directory with exactly this mode, regardless of umask. */
function createDirectory(name: string, mode: number): string {
  const directory = join(parent, name);
  mkdirSync(directory);
  chmodSync(directory, mode);
  return directory;
}

t.test("listenPrivately creates a 0600 socket regardless of umask", async (t) => {
  const before = process.umask(0);
  t.teardown(() => process.umask(before));
  const server = createServer();
  t.teardown(() => server.close());
  const path = join(parent, "s");
  await listenPrivately(server, path);
  t.equal(modeOf(path), 0o600);
  t.equal(process.umask(), 0, "the umask is restored");
  await t.rejects(listenPrivately(createServer(), path), { code: "EADDRINUSE" });
});

t.test("removes write access for other users, and rejects a shared directory", async (t) => {
  const fresh = join(parent, "a", "b");
  t.equal(ensureSecureDirectory(fresh), undefined);
  t.equal(modeOf(fresh), 0o700);
  for (const [before, after] of [
    [0o777, 0o755],
    [0o770, 0o750],
    [0o755, 0o755],
    [0o700, 0o700],
  ] as const) {
    const directory = createDirectory(`from-${before.toString(8)}`, before);
    t.equal(ensureSecureDirectory(directory), undefined);
    t.equal(modeOf(directory), after);
  }
  const shared = createDirectory("shared", 0o1777);
  t.match(ensureSecureDirectory(shared), /shared is shared by all users.*choose a directory/);
  t.equal(modeOf(shared), 0o1777, "a shared directory is not changed");
});

t.test("rejects a directory that another user owns or has written to", asRoot, async (t) => {
  const theirs = createDirectory("theirs", 0o755);
  chownSync(theirs, 1_234, 1_234);
  t.match(ensureSecureDirectory(theirs), /theirs belongs to user 1234.*chown 0 .*theirs$/);
  const open = createDirectory("open", 0o777);
  writeFileSync(join(open, "identity.key"), "");
  chownSync(join(open, "identity.key"), 1_234, 1_234);
  t.match(
    ensureSecureDirectory(open),
    /open contains identity\.key, which belongs to another user/,
  );
});

t.test("fails rather than hangs on a directory under /proc", async (t) => {
  const module = new URL("../../../src/node/identity/secure-directory.ts", import.meta.url);
  // A separate process, because only a kill would end a hang.
  const script = `(await import("${module}")).ensureSecureDirectory("/proc/x/y")`;
  const limit = { timeout: 60_000, killSignal: "SIGKILL", encoding: "utf8" } as const;
  t.match(spawnSync(process.execPath, ["-e", script], limit).stderr, /mkdir '\/proc\/x'/);
});
