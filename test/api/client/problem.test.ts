import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { formatClosingResponse } from "../../../src/proxy/io/http1/local-response.ts";
import { shortDirectory } from "../../e2e/directory.ts";

async function callWithResponse(t: Test, response: string) {
  const path = join(shortDirectory(t), "api.sock");
  const server = createServer((socket) => socket.once("data", () => socket.end(response)));
  await once(server.listen(path), "listening");
  t.teardown(() => server.close());
  const { signal } = new AbortController();
  return await createApiClient(socketTransport(path)).call("status", { signal });
}

t.test("the client reports the proxy's 503 as an unreachable daemon", async (t) => {
  const message = "This node's daemon is not running.";
  await t.rejects(callWithResponse(t, formatClosingResponse(503, message)), {
    code: "unreachable",
    message,
  });
  await t.rejects(callWithResponse(t, formatClosingResponse(503, "\x1b[2J")), {
    message: /unavailable \(status 503\)\. Try again shortly, or connect to another node\.$/,
  });
  await t.rejects(callWithResponse(t, formatClosingResponse(500, message)), {
    code: "internal",
    message: /500/,
  });
});
