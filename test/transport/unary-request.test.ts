import { lpStream } from "@libp2p/utils";
import t, { type Test } from "tap";
import { CodedError } from "../../src/lib/index.ts";
import {
  sendUnaryRequest,
  type serveUnaryRequest,
  serveUnaryRequests,
} from "../../src/transport/io/unary-request.ts";
import { PeerCodec } from "../../src/transport/peer-codec.ts";
import { newHost } from "./real-nodes.ts";

const protocol = "/test/1";
const { signal } = new AbortController();

type Handler = Parameters<typeof serveUnaryRequest>[1];

async function startServer(t: Test, handler: Handler) {
  const [client, server] = [await newHost(t), await newHost(t)];
  const world = { isAdmitted: true, streams: [] as Promise<void>[] };
  await server.handle(protocol, (stream, connection) => {
    const served = serveUnaryRequests(stream, handler, {
      connection,
      isAdmitted: () => world.isAdmitted,
    });
    world.streams.push(served);
    return served;
  });
  const connection = await client.dial(server.getMultiaddrs());
  const send = async (byte: number, limit = signal) =>
    (await sendUnaryRequest(connection, protocol, Uint8Array.of(byte), limit))[0];
  return { world, connection, send };
}

const echo: Handler = async (body) => {
  if (body[0] === 0) throw new CodedError("invalid", "Zero is not allowed.");
  return body;
};

t.test("requests in a row share one stream, also after an error", async (t) => {
  const { world, send } = await startServer(t, echo);
  t.equal(await send(1), 1);
  await t.rejects(send(0), { code: "refused", remoteCode: "invalid" });
  t.equal(await send(2), 2);
  t.equal(world.streams.length, 1);
});

t.test("concurrent requests get their own streams, of which one stays open", async (t) => {
  const { world, send } = await startServer(t, echo);
  t.strictSame(await Promise.all([send(1), send(2), send(3)]), [1, 2, 3]);
  await Promise.all(world.streams.slice(1));
  t.equal(await send(4), 4);
  t.equal(world.streams.length, 3);
});

t.test("a cancelled request aborts its handler, and its stream is not reused", async (t) => {
  const cancel = new AbortController();
  const { world, send } = await startServer(t, async (body, cancelled) => {
    if (body[0] !== 2) return body;
    const aborted = new Promise((resolve) => cancelled.addEventListener("abort", resolve));
    cancel.abort(new Error("cancelled"));
    await aborted;
    return body;
  });
  await send(1);
  await t.rejects(send(2, cancel.signal), /cancelled/);
  await world.streams[0];
  t.equal(await send(3), 3);
});

t.test("an open stream does not serve a caller that is no longer a member", async (t) => {
  const { world, send } = await startServer(t, echo);
  await send(1);
  world.isAdmitted = false;
  await t.rejects(send(2), { code: "unreachable" });
});

t.test("when a client closes the stream after its request, so does the server", async (t) => {
  const { world, connection } = await startServer(t, echo);
  const stream = await connection.newStream(protocol);
  const frames = lpStream(stream);
  await frames.write(Uint8Array.of(1));
  t.match(new PeerCodec().unpack((await frames.read()).subarray()), { ok: true });
  const closed = new Promise((resolve) => stream.addEventListener("close", resolve));
  await stream.close();
  await Promise.all([closed, ...world.streams]);
  t.equal(stream.status, "closed");
});
