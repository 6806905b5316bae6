import { spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { findSocketOwner } from "../../../src/proxy/io/control/socket-owner.ts";
import { shortDirectory } from "../../e2e/directory.ts";

/** Starts a process that has `path` in its command line, and waits until it has run `script`. */
async function startProcess(t: Test, path: string, script: string) {
  const child = spawn(process.execPath, ["-e", `${script}; process.stdin.resume()`, path]);
  t.teardown(() => void child.kill());
  await once(child.stdout, "data");
  return child.pid;
}

const listens = 'net.createServer().listen(process.argv[1], () => console.log("ready"))';

t.test("the owner of a socket is its listener, not a process that only names it", async (t) => {
  const path = join(shortDirectory(t), "proxy.sock");
  await startProcess(t, path, 'console.log("ready")');
  const listener = await startProcess(t, path, listens);
  t.equal(await findSocketOwner(path), listener);

  rmSync(path);
  await startProcess(t, path, listens);
  t.equal(await findSocketOwner(path), undefined, "of two listeners, neither may be killed");
});

t.test("a listener that was not started for the socket is not its owner", async (t) => {
  const path = join(shortDirectory(t), "proxy.sock");
  await using server = createServer().listen(path);
  await once(server, "listening");
  t.equal(await findSocketOwner(path), undefined);
});
