import { once } from "node:events";
import { connect } from "node:net";
import { PassThrough } from "node:stream";
import { connect as connectTls } from "node:tls";
import t from "tap";
import { Http2FloodDetector } from "../../../../src/proxy/http/http2-flood-detector.ts";
import { coalesceSmallFrames } from "../../../../src/proxy/io/http2/small-frames.ts";
import {
  flags,
  frame,
  head,
  preface,
  readOutcome,
  setting,
  uint32,
} from "../../fixtures/frames.ts";
import { local, startBackend, until } from "../../fixtures/harness.ts";
import { collectStream, http2Request, openSession, speedUpClock } from "../../fixtures/http2.ts";
import { hostRoute, startTlsHarness, tlsClientOptions } from "../../fixtures/tls-harness.ts";

const replica = await startBackend(t, "a", (request, response) => {
  request.resume().on("end", () => response.end(`ok${request.headers["evil"] ?? ""}`));
});
const harness = await startTlsHarness(t, [hostRoute("a.test", local("a", replica.port))]);

function send(frames: readonly Buffer[]) {
  const socket = connect(harness.configuration.httpPort, "127.0.0.1").on("error", () => undefined);
  socket.write(Buffer.concat([preface, ...frames]));
  return socket;
}

const open = (stream: number, fields = {}) =>
  head(stream, { ":method": "POST", ...fields }, flags.endHeaders);
const times = (count: number, make: (stream: number) => Buffer[]) =>
  Array.from({ length: count }, (_, i) => make(2 * i + 1)).flat();
const x = Buffer.from("x");
/** RFC 9113 §5.4.1 allows treating a stream error as a connection error. */
const malformed = /^(reset|goaway) 1$/;

const cases: readonly (readonly [string, Buffer[], RegExp])[] = [
  ["an unknown frame and setting", [frame("unknown", 0, x), setting(99, 1), head(1)], /^data ok$/],
  [
    "a continued head",
    [head(1, {}, flags.endStream), frame("continuation", 1, undefined, flags.endHeaders)],
    /^data ok$/,
  ],
  ["a one-byte window", [setting(4, 1), head(1)], /^data o$/],
  ["a frame that is too large", [frame("headers", 1, Buffer.alloc(16_385))], /^goaway 6$/],
  ["invalid HPACK", [frame("headers", 1, Buffer.of(0x80), flags.whole)], /^goaway 9$/],
  ["a frame within a head", [head(1, {}, 0), frame("data", 1, x)], /^goaway 1$/],
  ["data on stream 0", [frame("data", 0, x)], /^goaway 1$/],
  ["an even stream", [head(2)], /^goaway 1$/],
  ["a reset of an idle stream", [frame("reset", 1, uint32(8))], /^goaway 1$/],
  ["data after the end", [head(1), frame("data", 1, x)], /^(reset|goaway) 5$/],
  ["a short ping", [frame("ping", 0, x)], /^goaway 6$/],
  ["a setting out of range", [setting(2, 2)], /^goaway 1$/],
  ["a window that overflows", [frame("window", 0, uint32(2 ** 31 - 1))], /^goaway 3$/],
  ["a push", [open(1), frame("push", 1, uint32(2), flags.endHeaders)], /^goaway 1$/],
  ["too many streams", times(129, (stream) => [open(stream)]), /^reset 7$/],
  ["no path", [head(1, { ":path": undefined })], malformed],
  ["a line break in the path", [head(1, { ":path": "/ HTTP/1.1\r\nevil: 1\r\nx: " })], malformed],
  ["a space in the method", [head(1, { ":method": "GET /x" })], malformed],
  ["a line break in the host", [head(1, { ":authority": "a.test\r\nevil: 1" })], malformed],
  ["a line break in a value, which is dropped", [head(1, { a: "b\r\nevil: 1" })], /^data ok$/],
  ["a colon within a name, which is dropped", [head(1, { "evil:a": "1" })], /^data ok$/],
  ["a capital letter", [head(1, { Evil: "1" })], malformed],
  ["chunks", [open(1, { "transfer-encoding": "chunked" })], malformed],
  ["an upgrade", [head(1, { connection: "upgrade", upgrade: "h2c" })], malformed],
  [
    "a body longer than its length",
    [open(1, { "content-length": "0" }), frame("data", 1, x, flags.endStream)],
    /^(reset|goaway) [12]$/,
  ],
  ["a body shorter than its length", [head(1, { "content-length": "5" })], malformed],
];

t.test("frames are validated per RFC 9113, and none injects a line into HTTP/1", async (t) => {
  for (const [name, frames, expected] of cases) {
    const socket = send(frames);
    t.match(await readOutcome(socket), expected, name);
    socket.destroy();
  }
  await until(() => harness.engine.stats().connections === 0, "all connections are closed");
});

t.test("flooding clients are disconnected, and other clients are unaffected", async (t) => {
  const other = await openSession(t, harness.port);
  const floods = {
    resets: times(1_500, (stream) => [head(stream), frame("reset", stream, uint32(8))]),
    provoked: times(1_500, (stream) => [open(stream), frame("window", stream, uint32(0))]),
    settings: times(500, () => [setting(4, 100)]),
    pings: times(30_000, () => [frame("ping", 0, Buffer.alloc(8))]),
    unknown: times(50, () => [frame("unknown", 0, Buffer.alloc(16_000))]),
    tinyFrames: [open(1), ...times(2_000, () => [frame("data", 1, x)])],
    endless: [head(1, {}, 0), ...times(100, () => [frame("continuation", 1)])],
  };
  const before = harness.engine.stats().requests;
  const sockets = Object.values(floods).flatMap((frames) => {
    const secure = connectTls({
      ...tlsClientOptions,
      host: "127.0.0.1",
      port: harness.port,
      ALPNProtocols: ["h2"],
    });
    secure.on("error", () => undefined).write(preface);
    secure.once("data", () => secure.write(Buffer.concat(frames)));
    return [send(frames).resume(), secure];
  });
  await until(() => sockets.every((socket) => socket.destroyed), "all are closed");
  t.ok(harness.engine.stats().requests - before < 100, "few requests reach the replica");
  t.has(await http2Request(other), { body: "ok" });
});

t.test("cancelling all open streams is allowed, but rapid reset is not", async (t) => {
  const cancel = (stream: number) => frame("reset", stream, uint32(8));
  const outcomeFor = async (frames: readonly Buffer[]) => {
    const socket = send([]);
    t.teardown(() => socket.destroy());
    await once(socket, "data");
    socket.write(Buffer.concat([...frames, head(201)]));
    return await readOutcome(socket);
  };
  const requests = times(100, (stream) => [head(stream)]);
  t.equal(await outcomeFor([...requests, ...times(100, (stream) => [cancel(stream)])]), "data ok");
  t.match(
    await outcomeFor(times(40, (stream) => [head(stream), cancel(stream)])),
    /^(goaway 11|closed)$/,
  );
});

t.test("small frames are coalesced in order", async (t) => {
  const stream = new PassThrough();
  const chunks: string[] = [];
  coalesceSmallFrames(
    stream.on("data", (chunk) => chunks.push(`${chunk}`)),
    () => true,
  );
  await once(stream, "resume");
  const sent = Array.from({ length: 100 }, (_, i) => `${i},`.repeat(i === 50 ? 1_000 : 1));
  for (const text of sent) stream.push(Buffer.from(text));
  stream.push(null);
  await once(stream, "end");
  t.equal(chunks.join(""), sent.join(""));
  t.equal(chunks.length, 11);
});

t.test("a body of small frames that exceeds all windows is delivered", async (t) => {
  const stream = (await openSession(t, harness.port)).request({
    ":method": "POST",
    ":authority": "a.test",
  });
  const result = collectStream(stream);
  for (let i = 0; i < 1_200; i += 1)
    await new Promise((sent) => stream.write("x".repeat(1_000), sent));
  stream.end();
  t.has(await result, { body: "ok" });
});

t.test("steady cancellations and large uploads are not a flood", async (t) => {
  const detector = new Http2FloodDetector(0);
  for (let second = 1; second <= 60; second += 1) {
    for (let i = 0; i < 200; i += 1) detector.recordWastedStream();
    detector.recordPayload(1e6);
    detector.check(second * 1000, { readBytes: second * 1e6 + 5e6, heldBytes: 5e6 });
  }
  t.notOk(detector.isFlooding);
  detector.check(61_000, { readBytes: 66e6, heldBytes: 0 });
  t.ok(detector.isFlooding);
});

t.test(
  "a client times out when it stalls in the handshake, while idle, sending or reading",
  async (t) => {
    const before = replica.seen.requests;
    const hello = connect(harness.port, "127.0.0.1").resume();
    hello.write(Buffer.of(0x16, 3, 1));
    const outcomes = Promise.all([
      once(hello, "close").then(() => "closed"),
      readOutcome(send([])),
      readOutcome(send([open(1)])).then((outcome) => outcome.slice(0, 8)),
      readOutcome(send([setting(4, 0), head(1)])),
    ]);
    await until(() => replica.seen.requests === before + 2, "both requests have arrived");
    speedUpClock(t);
    t.strictSame(await outcomes, ["closed", "goaway 0", "data 408", "reset 2"]);
  },
);
