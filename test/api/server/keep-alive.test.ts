import { mkdtempSync, rmSync } from "node:fs";
import { Agent, request } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { fakeHandlers } from "../handlers.ts";

const maxRequestBytes = 4 * 2 ** 20;

/** Starts an API that accepts one secret and returns the caller's identity. */
async function start(t: Test) {
  const directory = mkdtempSync(join(tmpdir(), "skein-kept-"));
  const socketPath = join(directory, "api.sock");
  const watched = new Set<object>();
  const handlers = fakeHandlers({
    listTokens: async ({ author }: { readonly author: string }) => [author],
    removeServices: async () => ({ removed: [] }),
  });
  const server = await startApiServer({
    ...{ handlers, socketPath, logger: silentLogger },
    access: {
      checkToken: (bearer) =>
        bearer?.endsWith(".secret") ? undefined : { summary: "Give a token." },
      findGrant: () => ({ role: "admin" }),
      watch: (_, onEnd) => {
        watched.add(onEnd);
        return () => watched.delete(onEnd);
      },
    },
    exec: { clock, open: async (_, client) => await client.close() },
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  return { socketPath, watched };
}

t.test("requests on a keep-alive connection are authenticated independently", async (t) => {
  const { socketPath, watched } = await start(t);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  t.teardown(() => agent.destroy());
  const connections = new Set<unknown>();
  const send = async (bearer: string, { path = "/v1/tokens", body = "" } = {}) => {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const headers = {
      authorization: `Bearer ${bearer}`,
      "content-type": "application/json",
      "user-agent": "test",
    };
    const method = body === "" ? "GET" : "POST";
    const outgoing = request({ socketPath, agent, path, method, headers }, (response) => {
      response
        .toArray()
        .then((parts) => resolve(`${response.statusCode} ${parts.join("")}`), reject);
    });
    outgoing.on("socket", (socket) => connections.add(socket)).on("error", reject);
    outgoing.end(body);
    return await promise;
  };
  t.equal(await send("a1.secret"), '200 ["token a1"]');
  t.match(await send("a1.guess"), /^401 /);
  t.equal(await send("b2.secret"), '200 ["token b2"]');
  const services = { path: "/v1/services/remove", body: `{"services":"${"x".repeat(300_000)}"}` };
  t.match(await send("a1.guess", services), /^401 /, "refused before its body is read");
  t.equal(await send("a1.secret"), '200 ["token a1"]');
  t.match(await send("a1.secret", services), /^400 /);
  t.equal(await send("b2.secret"), '200 ["token b2"]');
  t.equal(connections.size, 1, "all requests used one connection");
  t.equal(watched.size, 0, "no token watcher remains");
});

t.test("a body at the size limit is accepted, and one more byte gets 413", async (t) => {
  const { socketPath } = await start(t);
  const frame = '{"services":[{"namespace":"a","name":"b"}]}';
  for (const [extra, status] of [
    [0, 200],
    [1, 413],
  ] as const) {
    const body = frame.padEnd(maxRequestBytes + extra);
    const headers = {
      authorization: "Bearer a1.secret",
      "content-type": "application/json",
      "user-agent": "test",
    };
    const { promise, resolve } = Promise.withResolvers<number | undefined>();
    const path = "/v1/services/remove";
    const outgoing = request({ socketPath, path, method: "POST", headers }, ({ statusCode }) =>
      resolve(statusCode),
    );
    outgoing.on("error", () => undefined).end(body);
    t.equal(await promise, status);
  }
});

t.test("closing an exec session frees capacity under the session limit", async (t) => {
  const { socketPath } = await start(t);
  const open = async () => {
    const socket = connect(socketPath);
    const upgrade = "Connection: Upgrade\r\nUpgrade: skein-console/1\r\n";
    const token = "Authorization: Bearer a1.secret\r\n";
    socket.write(`POST /v1/console HTTP/1.1\r\nHost: skein\r\n${token}${upgrade}\r\n`);
    const { promise, resolve } = Promise.withResolvers<string>();
    socket.once("data", (chunk) => resolve(String(chunk).slice(9, 12)));
    return { socket, status: await promise };
  };
  const sessions = await Promise.all(Array.from({ length: 256 }, open));
  t.ok(sessions.every(({ status }) => status === "101"));
  for (let round = 0; round < 2; round += 1) {
    t.equal((await open()).status, "429");
    const { socket } = sessions[round] ?? (await open());
    const closed = new Promise((resolve) => socket.once("close", resolve));
    socket.end();
    await closed;
    sessions.push(await open());
    t.equal(sessions.at(-1)?.status, "101");
  }
  for (const { socket } of sessions) socket.destroy();
});
