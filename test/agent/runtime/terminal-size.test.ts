import { PassThrough } from "node:stream";
import t from "tap";
import {
  type DockerProcess,
  DockerSession,
} from "../../../src/agent/runtime/io/docker/streams/docker-session.ts";

t.test("input waits for an earlier resize to finish", async (t) => {
  const stream = new PassThrough();
  const resized = Promise.withResolvers<void>();
  const process = { resize: () => resized.promise } as unknown as DockerProcess;
  const terminal = new DockerSession(stream, {
    tty: true,
    process,
    signal: new AbortController().signal,
  });
  const done = Promise.all([
    terminal.resize({ columns: 80, rows: 24 }),
    terminal.write(Buffer.from("top")),
  ]);
  await new Promise(setImmediate);
  t.equal(stream.read(), null);
  resized.resolve();
  await done;
  t.equal(`${stream.read()}`, "top");
});
