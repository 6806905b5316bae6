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
import { ownDirectory } from "../../../src/node/identity/own-directory.ts";

const parent = mkdtempSync(join(tmpdir(), "skein-own-"));
t.teardown(() => rmSync(parent, { recursive: true }));
const modeOf = (path: string) => statSync(path).mode & 0o7777;
const isRoot = process.getuid?.() === 0;
const asRoot = isRoot ? {} : { skip: "only root can give files away" };

/** Whatever the umask of the shell is that tests are started from. */
function made(name: string, mode: number): string {
  const directory = join(parent, name);
  mkdirSync(directory);
  chmodSync(directory, mode);
  return directory;
}

t.test("a socket is for its user only, whatever the umask says", async (t) => {
  const before = process.umask(0);
  t.teardown(() => process.umask(before));
  const server = createServer();
  t.teardown(() => server.close());
  const path = join(parent, "s");
  await listenPrivately(server, path);
  t.equal(modeOf(path), 0o600);
  t.equal(process.umask(), 0, "which is as it was");
  await t.rejects(listenPrivately(createServer(), path), { code: "EADDRINUSE" });
});

t.test("nobody else may write where keys and sockets are", async (t) => {
  const fresh = join(parent, "a", "b");
  t.equal(ownDirectory(fresh), undefined);
  t.equal(modeOf(fresh), 0o700);
  for (const [before, after] of [
    [0o777, 0o755],
    [0o770, 0o750],
    [0o755, 0o755],
    [0o700, 0o700],
  ] as const) {
    const directory = made(`from-${before.toString(8)}`, before);
    t.equal(ownDirectory(directory), undefined);
    t.equal(modeOf(directory), after);
  }
  const shared = made("shared", 0o1777);
  t.match(ownDirectory(shared), /shared is everybody's.*choose a directory/);
  t.equal(modeOf(shared), 0o1777, "it is left to the others");
});

t.test("a directory of somebody else is refused, and one where he has been", asRoot, async (t) => {
  const theirs = made("theirs", 0o755);
  chownSync(theirs, 1_234, 1_234);
  t.match(ownDirectory(theirs), /theirs belongs to user 1234.*chown 0 .*theirs$/);
  const open = made("open", 0o777);
  writeFileSync(join(open, "identity.key"), "");
  chownSync(join(open, "identity.key"), 1_234, 1_234);
  t.match(ownDirectory(open), /open has identity\.key in it, which is not the daemon's/);
});

t.test("a directory that cannot be made is an error, also under /proc", async (t) => {
  const module = new URL("../../../src/node/identity/own-directory.ts", import.meta.url);
  // In a process of its own, since nothing but a kill would end the loop.
  const script = `(await import("${module}")).ownDirectory("/proc/x/y")`;
  const limit = { timeout: 60_000, killSignal: "SIGKILL", encoding: "utf8" } as const;
  t.match(spawnSync(process.execPath, ["-e", script], limit).stderr, /mkdir '\/proc\/x'/);
});
