import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { request } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import t, { type Test } from "tap";
import { userAgent } from "../../../src/api/contract/http.ts";
import { endpoints, routeNames } from "../../../src/api/contract/io/route-index.ts";
import type { Handlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger } from "../../../src/lib/index.ts";

/** Starts a server with every route. `handled` counts the requests that reach a handler. */
async function start(t: Test) {
  const directory = mkdtempSync(join(tmpdir(), "skein-client-"));
  const socketPath = join(directory, "api.sock");
  const handle = t.captureFn(async () => ({}));
  const handler = { permission: { role: "admin" }, handle };
  const server = await startApiServer({
    handlers: Object.fromEntries(routeNames.map((name) => [name, handler])) as unknown as Handlers,
    socketPath,
    logger: silentLogger,
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const send = async (agent: string, path: string, method = "GET") => {
    const headers = { "user-agent": agent };
    const outgoing = request({ socketPath, method, path, headers, agent: false }).end();
    const [response] = await once(outgoing, "response");
    return `${response.statusCode} ${await text(response)}`;
  };
  return { socketPath, send, handled: handle.calls };
}

t.test("a client before 0.6 is refused on every route, by its version", async (t) => {
  const { send, handled } = await start(t);
  for (const [agent, release] of [
    ["skein", "0.2"],
    ["skein/0.3", "0.3"],
    ["skein/0.5", "0.5"],
  ] as const) {
    const refusal = new RegExp(`^400 .*Skein ${release}, .* Install Skein `);
    const served: string[] = [];
    for (const name of routeNames) {
      const { method, path } = endpoints[name];
      if (!refusal.test(await send(agent, path.replaceAll(":", ""), method))) served.push(name);
    }
    t.strictSame(served, [], release);
    t.match(await send(agent, "/v1/removed"), refusal, "also on a route that no longer exists");
  }
  t.equal(handled.length, 0);
});

t.test("newer clients and other programs are served", async (t) => {
  const { send } = await start(t);
  for (const agent of ["skein/0.6", userAgent, "skein/0.10", "skein/1.0", "skein-ci", "curl/8.1"])
    t.match(await send(agent, endpoints.listNodes.path), /^200 /, agent);
});

t.test("a request without a User-Agent is served", async (t) => {
  const { socketPath, handled } = await start(t);
  const socket = connect(socketPath);
  socket.write(`GET ${endpoints.listNodes.path} HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n`);
  t.match(await text(socket), /^HTTP\/1\.1 200 /);
  t.equal(handled.length, 1);
});
