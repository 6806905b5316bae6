import { once } from "node:events";
import t, { type Test } from "tap";
import { listenUdp } from "../../../../src/proxy/discovery/io/listen.ts";
import type { FlowListener } from "../../../../src/proxy/discovery/io/mesh-transport.ts";
import { UdpFlowTable } from "../../../../src/proxy/discovery/io/netfilter/udp-flow-table.ts";

async function createFlowTable(t: Test) {
  const socket = await listenUdp("127.0.0.1", 0);
  t.teardown(() => void socket.close());
  const flows = new UdpFlowTable();
  const opened: { got: string[]; isClosed: boolean; isCurrent: boolean; listener: FlowListener }[] =
    [];
  const open = async (listener: FlowListener) => {
    const seen = { got: [] as string[], isClosed: false, isCurrent: true, listener };
    opened.push(seen);
    const flow = {
      send: (bytes: Uint8Array) => seen.got.push(`${bytes}`),
      close: () => Object.assign(seen, { isClosed: true }),
    };
    return { flow, isCurrent: () => seen.isCurrent };
  };
  const send = (port: number, ...texts: readonly string[]) => {
    const from = { address: "127.0.0.1", family: "IPv4", port, size: 0 } as const;
    for (const text of texts)
      flows.forward("listener", { socket, message: Buffer.from(text), from }, open);
    return new Promise(setImmediate);
  };
  return { flows, opened, send, socket };
}

t.test("a socket's datagrams stay in order on one flow, and replies return to it", async (t) => {
  const { opened, send, socket } = await createFlowTable(t);
  const { port } = socket.address();
  await Promise.all([send(port, "a", "b"), send(1, "x")]);
  await send(port, "c");
  t.strictSame(
    opened.map(({ got }) => got.join("")),
    ["abc", "x"],
  );
  opened[0]?.listener.onDatagram(Buffer.from("answer"));
  t.equal(`${(await once(socket, "message"))[0]}`, "answer");
});

t.test("an idle or stale flow is closed, and the next datagram opens a new one", async (t) => {
  const { flows, opened, send } = await createFlowTable(t);
  for (const port of [1, 2, 3]) await send(port, "a");
  flows.sweep(1_000);
  await Promise.all([send(2, "b"), send(3, "b")]);
  Object.assign(opened[2] ?? {}, { isCurrent: false });
  flows.sweep(61_001);
  await send(3, "c");
  t.strictSame(
    opened.map(({ isClosed }) => isClosed),
    [true, false, true, false],
  );
});

t.test("the number of flows and their buffered bytes are limited", async (t) => {
  const { opened, send } = await createFlowTable(t);
  await send(1, ...Array(100).fill("x".repeat(65_000)));
  t.equal(opened[0]?.got.length, 65);
  await Promise.all(Array.from({ length: 4_095 }, (_, i) => send(i + 2, "a")));
  await send(1, "again");
  await send(9_999, "a");
  t.strictSame(
    opened.flatMap(({ isClosed }, i) => (isClosed ? i : [])),
    [1],
    "the least recently used flow is evicted",
  );
});
