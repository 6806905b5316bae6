import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { text } from "node:stream/consumers";
import t from "tap";
import { connectToContainerLoopback } from "../../../src/features/exec/io/container-loopback.ts";

const skip = process.getuid?.() !== 0 && "needs root, to enter a network namespace";
const { signal } = new AbortController();

t.test(
  "a socket passed from a network namespace keeps the server's first bytes",
  { skip },
  async (t) => {
    const server = createServer((socket) => socket.end("hello"));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    const container = { id: "here", pid: process.pid };
    const received = Array.from({ length: 30 }, async () =>
      text(await connectToContainerLoopback(container, port, signal)),
    );
    t.strictSame(new Set(await Promise.all(received)), new Set(["hello"]));
    await once(server.close(), "close");
    await t.rejects(connectToContainerLoopback(container, port, signal), { code: "ECONNREFUSED" });
    await t.rejects(
      connectToContainerLoopback({ id: "gone", pid: 2 ** 30 }, port, signal),
      /cannot be entered: nsenter/,
    );
  },
);
