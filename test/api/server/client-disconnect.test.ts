import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { fakeHandlers } from "../handlers.ts";

const { signal } = new AbortController();

t.test("the server logs a handler failure, but not a client disconnect", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "skein-gone-"));
  const socketPath = join(directory, "api.sock");
  const errors: unknown[] = [];
  const received = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<void>();
  const handlers = fakeHandlers({
    status: async ({ signal }: { readonly signal: AbortSignal }) => {
      received.resolve();
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
      setImmediate(ended.resolve);
      throw signal.reason;
    },
    listNodes: () => Promise.reject(new Error("broken")),
  });
  const error = (fields: Readonly<Record<string, unknown>>) => void errors.push(fields["url"]);
  const logger = { ...silentLogger, error };
  const server = await startApiServer({ handlers, socketPath, logger });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const client = createApiClient(socketTransport(socketPath));
  const controller = new AbortController();
  const call = client.call("status", { signal: controller.signal });
  await received.promise;
  controller.abort(new Error("Ctrl-C"));
  await t.rejects(call, { message: "Ctrl-C" });
  await ended.promise;
  await t.rejects(client.call("listNodes", { signal }), { code: "internal" });
  t.strictSame(errors, ["/v1/nodes"]);
});
