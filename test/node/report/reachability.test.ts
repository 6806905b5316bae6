import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import t, { type Test } from "tap";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { watchReachability } from "../../../src/node/report/reachability.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { clusterNode, clusterOf } from "../../builders.ts";

/**
 * Watches the reachability of n2, whose committed address is `address`, with the other nodes as
 * peers.
 */
function watch(
  t: Test,
  address: string,
  aheadMs: Readonly<Record<string, number>> = { n1: 0, n2: 0 },
) {
  const stop = new AbortController();
  const hub = createMemoryNetwork();
  const names = Object.keys(aheadMs);
  const base = clusterOf(...names);
  const nodes = new Map(base.nodes).set(nodeId("n2"), clusterNode("n2", { address }));
  const state = new Cell<ClusterState>({ ...base, nodes });
  const cells = names.map((name) =>
    watchReachability({
      self: nodeId(name),
      network: hub.join(nodeId(name)),
      state,
      clock: { ...systemClock, now: () => Date.now() + (aheadMs[name] ?? 0) },
      logger: silentLogger,
      signal: stop.signal,
    }),
  );
  t.teardown(() => stop.abort());
  const own = cells[1];
  if (own === undefined) throw new Error("expected at least two nodes");
  return own;
}

t.test("a node whose port is closed is dial-out only", async (t) => {
  const closed = createServer();
  closed.listen(0, "127.0.0.1");
  await once(closed, "listening");
  const { port } = closed.address() as AddressInfo;
  await new Promise((resolve) => closed.close(resolve));
  const cell = watch(t, `127.0.0.1:${port}`);
  const signal = AbortSignal.timeout(20_000);
  t.equal(await whenCell(cell.isDialOutOnly, (isDialOutOnly) => isDialOutOnly, { signal }), true);
});

t.test("a node that accepts the dial-back is not dial-out only", async (t) => {
  const server = createServer((socket) => socket.destroy());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const tried = once(server, "connection");
  const cell = watch(t, `127.0.0.1:${port}`);
  await tried;
  await new Promise((resolve) => setTimeout(resolve, 100));
  t.equal(cell.isDialOutOnly.get(), false);
});

t.test("only the node whose clock differs from all its peers reports skew", async (t) => {
  const hourMs = 3_600_000;
  const aheadOf = async (clocks: Readonly<Record<string, number>>) => {
    const signal = AbortSignal.timeout(20_000);
    const { clockAheadMs } = watch(t, "127.0.0.1:1", clocks);
    const ms = await whenCell(clockAheadMs, (known) => known !== undefined, { signal });
    return Math.round((ms ?? 0) / hourMs);
  };
  t.equal(await aheadOf({ n1: 0, n2: 8 * hourMs, n3: 0 }), 8);
  t.equal(await aheadOf({ n1: 8 * hourMs, n2: 0, n3: 0 }), 0, "a peer's clock is wrong");
  t.equal(await aheadOf({ n1: 0, n2: -48 * hourMs }), -48, "with two nodes, both report it");
});

t.test("a clock step triggers a comparison before the interval ends", async (t) => {
  const signal = AbortSignal.timeout(40_000);
  const clocks = { n1: 0, n2: 0 };
  const { clockAheadMs } = watch(t, "127.0.0.1:1", clocks);
  await whenCell(clockAheadMs, (known) => known !== undefined, { signal });
  // Let the loop start its wait first.
  await new Promise(setImmediate);
  clocks.n2 = 300_000;
  await t.resolves(whenCell(clockAheadMs, (ms = 0) => ms > 290_000, { signal }));
});
