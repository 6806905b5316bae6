import { once } from "node:events";
import net from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { multiaddr } from "@multiformats/multiaddr";
import t, { type Test } from "tap";
import { newHost } from "./real-nodes.ts";

/** Starts a relay to `port` that forwards one byte per event loop turn. */
async function startByteRelay(t: Test, port: number): Promise<number> {
  const forwardBytes = async (from: net.Socket, to: net.Socket) => {
    for await (const chunk of from) {
      for (const byte of chunk as Buffer) {
        to.write(Buffer.of(byte));
        await nextTurn();
      }
    }
  };
  const sockets = new Set<net.Socket>();
  const server = net.createServer({ noDelay: true }, (client) => {
    const upstream = net.connect({ port, host: "127.0.0.1", noDelay: true });
    for (const socket of [client, upstream]) sockets.add(socket.on("error", () => undefined));
    for (const direction of [forwardBytes(client, upstream), forwardBytes(upstream, client)])
      direction.catch(() => undefined);
  });
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  return address.port;
}

t.test("receiving a message throws no internal exception", async (t) => {
  const [from, to] = [await newHost(t), await newHost(t)];
  const connection = await from.dial(to.getMultiaddrs());
  await from.services.ping.ping(to.peerId);
  let thrown = 0;
  const count = () => {
    thrown += 1;
  };
  const original = RangeError;
  t.teardown(() => {
    globalThis.RangeError = original;
  });
  globalThis.RangeError = new Proxy(original, {
    apply: (target, self, args) => (count(), Reflect.apply(target, self, args)),
    construct: (target, args) => (count(), Reflect.construct(target, args)),
  });
  for (let round = 0; round < 5; round += 1) await from.services.ping.ping(to.peerId);
  t.equal(thrown, 0);
  t.equal(connection.status, "open");
});

t.test("a message that arrives byte by byte is reassembled", async (t) => {
  const [from, to] = [await newHost(t), await newHost(t)];
  const port = Number(/\/tcp\/(\d+)/.exec(String(to.getMultiaddrs()[0]))?.[1]);
  const relayPort = await startByteRelay(t, port);
  await from.dial(multiaddr(`/ip4/127.0.0.1/tcp/${relayPort}/p2p/${to.peerId}`));
  t.ok((await from.services.ping.ping(to.peerId)) >= 0);
});

t.test("a frame's length and ciphertext are written together", async (t) => {
  const [from, to] = [await newHost(t), await newHost(t)];
  await from.dial(to.getMultiaddrs());
  // A socket passes single chunks to `_write`, and batches to `_writev`.
  const { prototype } = net.Socket;
  const writes = t.capture(prototype, "_write", prototype._write);
  await from.services.ping.ping(to.peerId);
  const lonePrefixes = writes().filter(({ args: [chunk] }) => chunk.length === 2);
  t.equal(lonePrefixes.length, 0);
});
