import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import t from "tap";
import { callHook } from "../../src/lib/io/call-hook.ts";
import { systemClock } from "../../src/lib/io/system.ts";

const options = { clock: systemClock, timeoutMs: 60_000, signal: new AbortController().signal };
const shell = (script: string) => ({ command: ["bash", "--norc", "-c", script] });

t.test("a command gets the document and only the given variables", async (t) => {
  const output = await callHook(
    shell('cat; echo "$A$HOME"'),
    { a: 1 },
    { ...options, env: { A: "b" } },
  );
  t.equal(output, '{"a":1}\nb\n');
});

t.test("a command that fails is reported with the cause", async (t) => {
  await t.rejects(callHook(shell("echo a >&2; echo b >&2; exit 3"), {}, options), {
    message: "bash ended with status 3: b",
  });
  await t.rejects(callHook({ command: ["/missing"] }, {}, options), { code: "not_installed" });
  await t.rejects(callHook({ command: ["yes"] }, {}, options), /exceeds 1/);
  await t.rejects(callHook(shell("sleep 600"), {}, { ...options, timeoutMs: 1 }), /Timed out/);
});

t.test("a command may leave a process in the background", async (t) => {
  const pid = Number(await callHook(shell("sleep 600 & echo $!"), {}, options));
  t.ok(pid > 0 && process.kill(pid));
});

t.test("a URL gets the document and the token, and a redirect is a failure", async (t) => {
  const server = createServer(async (request, response) => {
    if (request.url === "/moved") response.writeHead(307, { location: "/" });
    response.end(`${request.headers.authorization} ${await text(request)}`);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  t.equal(await callHook({ url }, { a: 1 }, { ...options, token: "t" }), 'Bearer t {"a":1}\n');
  await t.rejects(callHook({ url: `${url}/moved` }, {}, options), /status 307/);
  await server[Symbol.asyncDispose]();
  await t.rejects(callHook({ url }, {}, options), {
    message: /^the request failed with ECONNREFUSED$/,
  });
});
