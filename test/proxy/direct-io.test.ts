import { once } from "node:events";
import { connect } from "node:net";
import t from "tap";
import { afterSilence, readLent } from "../../src/proxy/io/direct-io.ts";
import { startEcho } from "./fixtures/carriers.ts";
import { until } from "./fixtures/rig.ts";

t.test("this Node lets all reads of a connected socket go into one buffer", async (t) => {
  const socket = connect(await startEcho(t), "127.0.0.1");
  await once(socket, "connect");
  const reads: Uint8Array[] = [];
  readLent(socket, (bytes) => reads.push(bytes));
  socket.write("one");
  await until(() => reads.length === 1, "the first word is back");
  await once(socket.end("two"), "close");
  t.strictSame(
    reads.map((bytes) => Buffer.from(bytes).toString()),
    ["two", "two"],
  );
});

t.test("what a socket has read before is neither lost nor overtaken", async (t) => {
  const socket = connect(await startEcho(t), "127.0.0.1");
  socket.write("one");
  await until(() => socket.readableLength > 0, "the first word is back");
  let read = "";
  readLent(socket, (bytes) => {
    read += Buffer.from(bytes);
  });
  await once(socket.end("two"), "close");
  t.equal(read, "onetwo");
});

t.test(
  "this Node lets reads bypass the stream, until a time-out has to know of them",
  async (t) => {
    const socket = connect(await startEcho(t), "127.0.0.1");
    await once(socket, "connect");
    const byStream: boolean[] = [];
    readLent(socket, () => byStream.push(`${new Error("here").stack}`.includes("onStreamRead")));
    socket.write("one");
    await until(() => byStream.length === 1, "the first word is back");
    afterSilence(socket, 60_000, () => undefined);
    await once(socket.end("two"), "close");
    t.strictSame(byStream, [false, true]);
  },
);
