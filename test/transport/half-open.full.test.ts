import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { whenCell } from "../../src/lib/index.ts";
import { startNodes } from "./real-nodes.ts";

t.test("a half-open connection is replaced when the peer redials", async (t) => {
  const { nodes, blackhole } = await startNodes(t, 2);
  const [a, b] = nodes;
  if (a === undefined || b === undefined) throw new Error("the test needs two nodes");
  for (const node of nodes) node.handle("/echo", async (_, body) => body);
  const signal = AbortSignal.timeout(30_000);
  const sendEcho = () =>
    a.request(b.self, "/echo", Uint8Array.of(7), { signal: AbortSignal.timeout(2_000) });
  await whenCell(a.connected, (peers) => peers.has(b.self), { signal });
  await sendEcho();
  // Wait until the redial cannot count as a simultaneous dial.
  await sleep(6_000);
  blackhole(a.self, b.self);
  await t.rejects(sendEcho(), { code: "timed_out" }, "it still looks open");
  b.drop(a.self);
  await whenCell(b.connected, (peers) => !peers.has(a.self), { signal });
  await whenCell(b.connected, (peers) => peers.has(a.self), { signal });
  // The first request may still use the old connection and fail.
  const response = await sendEcho().catch((error: unknown) => {
    t.match(error, { code: "unreachable" });
    return sendEcho();
  });
  t.strictSame([...response], [7], "the new connection from b is used");
});

t.test("reconnect closes only the dead connections", async (t) => {
  const { nodes, blackhole } = await startNodes(t, 3);
  const [a, b, c] = nodes;
  if (a === undefined || b === undefined || c === undefined)
    throw new Error("the test needs three nodes");
  const signal = AbortSignal.timeout(30_000);
  await whenCell(a.connected, ({ size }) => size === 2, { signal });
  const lost: string[] = [];
  a.connected.subscribe(() => {
    for (const { self } of [b, c]) if (!a.connected.get().has(self)) lost.push(self);
  });
  blackhole(a.self, b.self);
  await a.reconnect();
  await whenCell(a.connected, (peers) => peers.has(b.self), { signal });
  t.strictSame([...new Set(lost)], [b.self], "responsive connections stay open");
});
