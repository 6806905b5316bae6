import { mkdirSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import t from "tap";
import { Cell, type NodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { assertNoDuplicate, assertNoDuplicateAt } from "../../src/node/identity/duplicate-guard.ts";
import { lockDirectory } from "../../src/raft/io/directory-lock.ts";
import {
  type CopyLocation,
  isDuplicateRunning,
} from "../../src/transport/io/join/duplicate-node.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { newIdentity, startJoinService } from "./real-nodes.ts";

t.test("a copied node detects the running one and reports its own location to it", async (t) => {
  const identity = await newIdentity(t);
  const { nodeId } = identity;
  const credentials = await createClusterCredentials({
    clusterId: "c1",
    self: nodeId,
    nowMs: Date.now(),
  });
  const network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: () => undefined,
    members: new Cell<ReadonlySet<NodeId>>(new Set([nodeId])),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  t.teardown(() => network[Symbol.asyncDispose]());
  const reported: CopyLocation[] = [];
  startJoinService(network, {
    identity,
    holds: credentials,
    admit: () => Promise.reject(new Error("unexpected join")),
    onDuplicate: (where) => reported.push(where),
  });
  const address = `127.0.0.1:${network.listenPort}`;
  const where = { directory: "/copy on disk", host: hostname() };
  const { signal } = new AbortController();
  t.equal(await isDuplicateRunning(identity, { address, where, signal }), true);
  t.strictSame(reported, [where]);
  const other = await newIdentity(t);
  t.equal(await isDuplicateRunning(other, { address, where, signal }), false);
  t.strictSame(reported, [where], "a different node is not a duplicate");
  const hasReachedSelf = (sender: NodeId) =>
    network.host.getConnections().some(({ remotePeer }) => remotePeer.toString() === sender);
  const probe = { address, where: undefined, signal };
  t.notOk(
    await isDuplicateRunning(identity, { ...probe, hasReachedSelf }),
    "nor is its own daemon",
  );
  t.ok(await isDuplicateRunning(identity, { ...probe, hasReachedSelf: () => false }));
  await t.rejects(assertNoDuplicateAt(address, { dataDirectory: "/copy", identity, signal }), {
    code: "forbidden",
  });

  const data = shortDirectory(t);
  writeFileSync(join(data, "address"), address);
  mkdirSync(join(data, "raft"));
  reported.length = 0;
  {
    using _running = lockDirectory(join(data, "raft"));
    await t.rejects(assertNoDuplicate(data, { identity, signal }), { message: /change its flags/ });
    t.strictSame(reported, [], "the running daemon's own directory is not reported as a copy");
  }
  await t.rejects(assertNoDuplicate(data, { identity, signal }), { message: /or is a copy/ });
  t.strictSame(reported, [{ directory: data, host: hostname() }]);

  await network[Symbol.asyncDispose]();
  t.equal(
    await isDuplicateRunning(identity, { address, where, signal }),
    false,
    "not a duplicate once the original has stopped",
  );
});
