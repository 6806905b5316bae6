import { Readable } from "node:stream";
import { deflateSync } from "node:zlib";
import t from "tap";
import { ApiError } from "../../../../src/api/contract/problem.ts";
import { decodeMessage } from "../../../../src/features/kubernetes/streams/io/exec.ts";
import { forwardPorts } from "../../../../src/features/kubernetes/streams/io/port-forward.ts";
import { encodeData, readSpdyFrames } from "../../../../src/features/kubernetes/streams/io/spdy.ts";
import { spdyDictionary as dictionary } from "../../../../src/features/kubernetes/streams/io/spdy-dictionary.ts";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { synStream } from "./spdy-client.ts";

const session = Buffer.concat([
  synStream(1, { streamtype: "error", port: "80", requestid: "0" }),
  synStream(3, { streamtype: "data", port: "80", requestid: "0" }),
  encodeData(3, Buffer.from("hello"), true),
]);
const read = (...chunks: Buffer[]) => Array.fromAsync(readSpdyFrames(Readable.from(chunks)));

t.test("SPDY frames are read however they are chunked", async (t) => {
  t.equal(
    deflateSync("", { dictionary }).readUInt32BE(2),
    0xe3c6a7c2,
    "the dictionary is the standard one",
  );
  const frames = await read(session);
  t.strictSame(
    frames.map((each) => (each.kind === "open" ? each.headers.get("streamtype") : each.id)),
    ["error", "data", 3],
  );
  t.strictSame(await read(...[...session].map((byte) => Buffer.of(byte))), frames);
});

t.test("an oversized SPDY frame or header block is refused before it is buffered", async (t) => {
  await t.rejects(read(Buffer.of(0, 0, 0, 1, 0, 255, 255, 255)), /too large/);
  await t.rejects(read(synStream(1, { port: "0".repeat(1 << 23) })), /too large/);
});

t.test("a corrupted port-forward session ends, and leaves no connection open", async (t) => {
  const random = seededRandom(1);
  const connections: Promise<void>[] = [];
  const aborted = new Set<number>();
  for (let round = 0; round < 500; round += 1) {
    const bytes = Buffer.from(session);
    for (let i = 0; i <= round % 3; i += 1)
      bytes[randomBelow(random, bytes.length)] = randomBelow(random, 256);
    const stream = {
      frames: () => Readable.from([bytes]),
      send: async () => {},
      close: async () => {},
      abort: () => void aborted.add(round),
    };
    await forwardPorts(
      stream,
      async (_, channel) => {
        const drain = async (): Promise<void> => (await channel.next()) && (await drain());
        connections.push(drain());
        await connections.at(-1);
      },
      new AbortController(),
    );
  }
  await Promise.all(connections);
  t.equal(aborted.size, 500);
  t.ok(connections.length > 0 && connections.length < 500, "some corruptions are harmless");
});

t.test("a random exec message gives frames or an error for the client", async (t) => {
  const random = seededRandom(1);
  const parts = ['{"Width":80,"Height":24}', "null", "{", "-1", "\0", '{"Width":1e9}'];
  const outcomes = new Set();
  for (let i = 0; i < 5_000; i += 1) {
    const text = Array.from({ length: i % 3 }, () => parts[randomBelow(random, parts.length)]).join(
      "",
    );
    try {
      const message = Buffer.concat([Buffer.of(randomBelow(random, 7) - 1), Buffer.from(text)]);
      for (const { kind } of decodeMessage(message)) outcomes.add(kind);
    } catch (error) {
      outcomes.add(error instanceof ApiError ? error.code : error);
    }
  }
  t.strictSame([...outcomes].sort(), ["input", "input_end", "invalid", "resize"]);
});
