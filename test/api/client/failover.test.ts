import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { failoverTransport } from "../../../src/api/client/io/failover-transport.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";

const { signal } = new AbortController();
const scaling = { params: { namespace: "shop", name: "web" }, body: { replicas: 2 }, signal };

const responds: RequestListener = ({ method }, response) =>
  void response.end(method === "GET" ? "[]" : '{"index":1,"changes":[]}');
const withoutDaemon: RequestListener = (_, response) => void response.writeHead(503).end();
const disconnects: RequestListener = ({ socket }) => void socket.destroy();

/**
 * Starts one server per listener. Listeners can be swapped later; `undefined` is a host that is
 * down.
 */
async function startHosts(t: Test, listeners: (RequestListener | undefined)[], timeoutMs = 60_000) {
  const directory = mkdtempSync(join(tmpdir(), "skein-failover-"));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const changes: number[] = [];
  const hosts = listeners.map((_, at) => join(directory, String(at)));
  for (const [at, path] of hosts.entries()) {
    if (listeners[at] === undefined) continue;
    const server = createServer((request, response) => {
      if (request.method !== "GET") changes.push(at);
      listeners[at]?.(request, response);
    });
    await once(server.listen(path), "listening");
    t.teardown(() => server.close().closeAllConnections());
  }
  const named = hosts.map((name) => ({ name, open: () => socketTransport(name) }));
  return { client: createApiClient(failoverTransport(named, { timeoutMs })), changes };
}

t.test(
  "failover sends a write to the first responsive host, and keeps using that host",
  async (t) => {
    const listeners = [undefined, withoutDaemon, disconnects, responds, responds];
    const { client, changes } = await startHosts(t, listeners);
    await client.call("scaleService", scaling);
    listeners[1] = responds;
    await client.call("scaleService", scaling);
    t.strictSame(changes, [3, 3]);
  },
);

t.test("failover does not resend a write whose response was lost", async (t) => {
  const dropsWrites: RequestListener = (request, response) =>
    (request.method === "GET" ? responds : disconnects)(request, response);
  const { client, changes } = await startHosts(t, [dropsWrites, responds]);
  await t.rejects(client.call("scaleService", scaling), {
    code: "unreachable",
    message: /may have been applied/,
  });
  t.strictSame(changes, [0]);
});

t.test("failover moves reads and writes to the next host when the current one fails", async (t) => {
  const listeners = [responds, responds, responds];
  const { client, changes } = await startHosts(t, listeners);
  await client.call("listServices", { signal });
  listeners[0] = withoutDaemon;
  t.strictSame(await client.call("listServices", { signal }), []);
  listeners[1] = disconnects;
  await client.call("scaleService", scaling);
  t.strictSame(changes, [2]);
});

t.test("failover lists each host's error if none responds", async (t) => {
  const { client, changes } = await startHosts(t, [undefined, () => undefined], 50);
  await t.rejects(client.call("scaleService", scaling), {
    code: "unreachable",
    message:
      /^Cannot use any of the hosts.*\n {2}Cannot reach the daemon at \S+\/0 .*\n {2}\S+\/1 did not respond within 0.05 s/,
  });
  t.strictSame(changes, []);
});
