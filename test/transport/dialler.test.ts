import { createServer, type Socket } from "node:net";
import t from "tap";
import { Cell, type NodeId, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { isNoResponse } from "../../src/transport/io/dialler.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";
import { newIdentity } from "./real-nodes.ts";

/** More than the dial concurrency limit. */
const unresponsiveCount = 6;

t.test("a request to a node without an address fails without queueing behind dials", async (t) => {
  const sockets = new Set<Socket>();
  const { promise: areDialled, resolve } = Promise.withResolvers<void>();
  const server = createServer((socket) => {
    sockets.add(socket.on("error", () => undefined));
    if (sockets.size >= 4) resolve();
  });
  await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const [identity, ...others] = await Promise.all(
    Array.from({ length: unresponsiveCount + 1 }, () => newIdentity(t)),
  );
  if (identity === undefined) throw new Error("there is no identity");
  const self = identity.nodeId;
  const unresponsive = new Set(others.map((each) => each.nodeId));
  const network = await startLibp2pNetwork({
    identity,
    credentials: await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() }),
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: (node) => (unresponsive.has(node) ? `127.0.0.1:${address.port}` : undefined),
    members: new Cell<ReadonlySet<NodeId>>(new Set([self, ...unresponsive])),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  t.teardown(() => network[Symbol.asyncDispose]());
  await areDialled;
  const signal = AbortSignal.timeout(1_000);
  const unknown = Array.from({ length: 100 }, (_, i) => nodeId(`unknown-${i}`));
  for (const node of unknown) {
    await t.rejects(network.request(node, "/t/1", new Uint8Array(), { signal }), {
      code: "unreachable",
    });
  }
});

t.test("only errors from the peer's own host count as refusals", async (t) => {
  const cases = [
    ["ECONNREFUSED", false],
    ["ECONNRESET", false],
    ["EHOSTUNREACH", true],
    ["ENETUNREACH", true],
    ["ETIMEDOUT", true],
  ] as const;
  for (const [code, expected] of cases) {
    t.equal(isNoResponse(Object.assign(new Error("connection error"), { code })), expected, code);
  }
  t.equal(isNoResponse(new DOMException("too late", "TimeoutError")), true);
});
