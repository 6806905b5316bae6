import { Readable } from "node:stream";
import t from "tap";
import { readLogLines } from "../../../../src/agent/runtime/io/docker/streams/docker-logs.ts";

t.test(
  "a character split between frames is restored, or with json-file becomes one U+FFFD",
  async (t) => {
    const stamp = Buffer.from("2030-01-01T00:00:00Z ");
    const line = async (...fragments: readonly Buffer[]) => {
      const frames = fragments.map((each) => ({
        stream: "stdout",
        payload: Buffer.concat([stamp, each]),
      }));
      return (await Array.fromAsync(readLogLines(Readable.from(frames)))).map(({ text }) => text);
    };
    const bytes = Buffer.from("a€b\n");
    t.strictSame(await line(bytes.subarray(0, 2), bytes.subarray(2)), ["a€b"]);
    // The same two fragments, as Docker 20.10 stores them.
    t.strictSame(await line(Buffer.from("a\ufffd"), Buffer.from("\ufffd\ufffdb\n")), ["a\ufffdb"]);
    t.strictSame(await line(Buffer.from("a"), Buffer.from("\ufffd\ufffdb\n")), ["a\ufffd\ufffdb"]);
  },
);
