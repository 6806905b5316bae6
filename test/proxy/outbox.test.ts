import { PassThrough } from "node:stream";
import t from "tap";
import { FrameReader, frameKinds, payloadMaxBytes } from "../../src/proxy/call-frames.ts";
import { Outbox } from "../../src/proxy/io/calls/outbox.ts";
import { linkBacklogFramesMax } from "../../src/proxy/io/limits.ts";
import { until } from "./fixtures/rig.ts";

const { data, end, opened, pong } = frameKinds;
const nothing = new Uint8Array();

t.test(
  "on a full line a sender waits; an answer overtakes its data, and its end does not",
  async (t) => {
    const line = new PassThrough({ highWaterMark: 1 });
    const outbox = new Outbox(line);
    let [taken, wakes] = [0, 0];
    while (outbox.add(data, 1, new Uint8Array(payloadMaxBytes), () => wakes++)) taken++;
    outbox.add(end, 1, nothing);
    outbox.add(opened, 2, nothing);
    const kinds: number[] = [];
    const reader = new FrameReader(({ kind }) => kinds.push(kind) > 0);
    line.on("data", (chunk) => reader.read(chunk));
    await until(() => outbox.isEmpty, "all has left");
    t.strictSame(kinds, [data, opened, ...Array(taken).fill(data), end]);
    t.equal(wakes, 1);
  },
);

t.test("who asks and never reads is hung up on", async (t) => {
  const line = new PassThrough({ highWaterMark: 1 });
  const outbox = new Outbox(line);
  for (let i = 0; i < linkBacklogFramesMax; i++) outbox.add(pong, 0, nothing);
  t.notOk(line.destroyed);
  outbox.add(pong, 0, nothing);
  t.ok(line.destroyed);
});
