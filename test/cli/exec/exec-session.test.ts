import { createReadStream } from "node:fs";
import { PassThrough } from "node:stream";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { ExecSessionRequest } from "../../../src/api/contract/exec/index.ts";
import { runExecSession } from "../../../src/cli/exec/exec-session.ts";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import { memoryStreamPair } from "../../../src/transport/memory-stream.ts";

const { signal } = new AbortController();

t.test("unreadable input ends the exec session with the cause", async (t) => {
  const pair = memoryStreamPair(nodeId("client"), nodeId("n1"), async () => undefined);
  const client = createApiClient({
    send: () => Promise.reject(new Error("unexpected request")),
    openExecStream: async () => pair.opener,
  });
  const terminal = {
    // A directory, as in `skein exec -i web cat < /`.
    stdin: createReadStream("/"),
    stdout: new PassThrough(),
    stderr: new PassThrough(),
  };
  const request: ExecSessionRequest = {
    kind: "exec",
    taskId: taskId("t1"),
    command: ["cat"],
    environment: {},
    tty: false,
    stdin: true,
  };
  await t.rejects(runExecSession(client, request, { terminal, tty: false, signal }), {
    message: /^Cannot read the input \(EISDIR/,
  });
});
