import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../../scripts/run.ts";
import { connect, parseSshUrl } from "../../../src/cli/session/connection.ts";
import { shortDirectory } from "../../e2e/directory.ts";

/**
 * A script replaces ssh here. test/e2e/install/debian-package.long.online.test.ts uses a real sshd.
 */

const runLocally = 'echo Welcome; while [ "$1" != -- ]; do shift; done; shift 2; exec sh -c "$*"';

function setUp(t: Test, script: string) {
  const directory = shortDirectory(t);
  const [socket, log] = [join(directory, "a b.sock"), join(directory, "logins")];
  writeFileSync(join(directory, "ssh"), `#!/bin/sh\necho "$*" >>${log}\n${script}`, {
    mode: 0o755,
  });
  const environment = { ...process.env, PATH: `${directory}:${root}/bin:${process.env["PATH"]}` };
  const { transport } = connect({ host: `ssh://ann@node.invalid:2222${socket}` }, environment);
  const get = async (path: string, signal = new AbortController().signal) => {
    const request = { method: "GET", path, body: undefined, signal, onSent: () => undefined };
    return (await Array.fromAsync((await transport.send(request)).lines)).join();
  };
  return { socket, transport, get, logins: () => readFileSync(log, "utf8").trim().split("\n") };
}

t.test("parseSshUrl returns the parts, and refuses passwords and options", async (t) => {
  const parts = (url: string) => Object.values(parseSshUrl(url) ?? {}).slice(1);
  t.strictSame(parts("ssh://node/"), ["", "node", "", ""]);
  t.strictSame(parts("ssh://a@corp@[::1]:22/run/x"), ["a@corp", "::1", "22", "/run/x"]);
  t.equal(parseSshUrl("ssh:7946"), undefined);
  for (const rest of [
    "",
    "-v",
    "-v@node",
    "a:secret@node",
    "node:0",
    "node:65536",
    "a b",
    "node?x",
  ])
    t.throws(() => parseSshUrl(`ssh://${rest}`), { code: "usage" }, rest);
});

t.test("requests over ssh share one login, and skip the login shell's output", async (t) => {
  const { socket, transport, get, logins } = setUp(t, runLocally);
  await using server = createServer((request, response) => response.end(request.url));
  await once(server.listen(socket), "listening");
  t.strictSame([await get("/a"), await get("/b")], ["/a", "/b"]);
  t.equal(logins().length, 1);
  t.match(logins()[0], "-l ann -p 2222 -- node.invalid skein dial-stdio");
  t.equal(transport.isTunnelled, true);
  t.strictSame(await Promise.all([get("/c"), get("/d")]), ["/c", "/d"]);
});

t.test("a failed ssh connection reports its cause", async (t) => {
  for (const [script, message] of [
    ["echo Permission denied >&2; exit 255", /ssh:\/\/ann@node.*Permission denied$/],
    ["exit 127", /Skein/],
    [runLocally, /Cannot reach the daemon at .*ENOENT/],
  ] as const)
    await t.rejects(setUp(t, script).get("/"), { code: "unreachable", message });
});

t.test("a login that hangs can be cancelled, as can a request that waits behind it", async (t) => {
  const { get } = setUp(t, "exec cat");
  const cancel = new AbortController();
  const first = get("/", cancel.signal);
  await t.rejects(get("/", AbortSignal.timeout(50)), { name: "TimeoutError" });
  cancel.abort(new Error("cancelled"));
  await t.rejects(first, /cancelled/);
});
