import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { mock } from "node:test";
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import t from "tap";
import { SimulatedCluster } from "../../../scripts/bench/watch/simulated-cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { WatchDocument } from "../../../src/api/contract/index.ts";
import { stalledReaderMs } from "../../../src/api/contract/observability/watch.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { fakeHandlers } from "../../api/handlers.ts";
import { Mirror } from "../../features/watch/mirror.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";

/** The watch over real sockets, for a reader that stops reading. */

const { signal } = new AbortController();

/** Opens a watch without reading its response. */
async function openWatch(socketPath: string): Promise<IncomingMessage> {
  const options = {
    socketPath,
    path: "/v1/watch",
    headers: { "user-agent": "test" },
    agent: false,
  };
  const [response] = await once(get(options), "response");
  return (response as IncomingMessage).on("error", () => undefined);
}

t.test("a stalled reader is disconnected exactly at the timeout", async (t) => {
  const socketPath = join(shortDirectory(t), "api.sock");
  let produced = 0;
  const cut = Promise.withResolvers<void>();
  const handlers = fakeHandlers({
    async *watch() {
      try {
        for (; ; produced += 1) yield { kind: "alive", index: "x".repeat(100_000), time: "" };
      } finally {
        cut.resolve();
      }
    },
  });
  await using _server = await startApiServer({ handlers, socketPath, logger: silentLogger });
  const client = createApiClient(socketTransport(socketPath));
  await t.rejects(
    client
      .stream("watch", { query: { topics: "tasks,pods" }, signal })
      [Symbol.asyncIterator]()
      .next(),
    { code: "invalid", message: /Invalid topics "tasks,pods".*services, tasks/ },
  );
  mock.timers.enable({ apis: ["setTimeout"] });
  using _timers = { [Symbol.dispose]: () => mock.timers.reset() };
  const response = await openWatch(socketPath);
  const turns = async () => {
    for (let i = 0; i < 200; i += 1) await turn();
    return "open";
  };
  await turns();
  t.ok(produced < 100, `${produced} documents fill the buffers, and no more are made`);
  mock.timers.tick(stalledReaderMs - 1);
  t.equal(await Promise.race([cut.promise, turns()]), "open");
  mock.timers.tick(1);
  await cut.promise;
  await once(response.resume(), "error");
  t.notOk(response.complete);
});

const long = { skip: notLong ?? false, timeout: 300_000 };

t.test("a disconnected reader resumes from its last index without a gap", long, async (t) => {
  const size = { nodes: 10, tasks: 300, services: 10 };
  const directory = shortDirectory(t);
  await using cluster = await SimulatedCluster.start({ directory, address: "127.0.206.1", size });
  const first = async (after?: string) => {
    for await (const each of cluster.client.stream("watch", { query: { after }, signal }))
      return each;
    throw new Error("The stream is empty.");
  };
  const response = await openWatch(cluster.socketPath);
  // More than the buffers hold, and less than the backlog.
  for (let i = 0; i < 50; i += 1) {
    await Promise.all(Array.from({ length: 30 }, () => cluster.request("restartOne")));
    await sleep(300);
  }
  // Detecting the disconnect requires reading, which would prevent it, so sleep instead.
  await sleep(stalledReaderMs + 5_000);
  let text = "";
  await once(
    response.setEncoding("utf8").on("data", (chunk) => {
      text += chunk;
    }),
    "error",
  );
  const mirror = new Mirror();
  for (const line of text.split("\n").slice(0, -1)) mirror.apply(JSON.parse(line) as WatchDocument);
  const before = mirror.rows("tasks");
  const missed = await first(mirror.index);
  t.equal(missed.kind, "changes");
  const expected = new Mirror().apply(await first());
  t.strictNotSame(before, expected.rows("tasks"));
  t.strictSame(mirror.apply(missed).rows("tasks"), expected.rows("tasks"));
});
