import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { tlsTransport } from "../../../src/api/client/io/http-transport.ts";
import { ExecLink } from "../../../src/api/contract/exec/index.ts";
import { ApiError } from "../../../src/api/contract/index.ts";
import type { ApiAccess } from "../../../src/api/server/access.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger, taskId } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import type { TokenRefusal } from "../../../src/model/state/index.ts";
import { fakeHandlers } from "../handlers.ts";
import { createCredentials, startTlsListener } from "../tls-listener.ts";

const { signal } = new AbortController();

/** Blocks until the signal aborts. */
async function rejectOnAbort(lifetime: AbortSignal): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  lifetime.addEventListener("abort", () => reject(new Error("broke somewhere")));
  return await promise;
}

async function start(t: Test) {
  const directory = mkdtempSync(join(tmpdir(), "skein-access-"));
  const socketPath = join(directory, "api.sock");
  const watching = new Map<(reason: TokenRefusal) => void, string>();
  const access: ApiAccess = {
    checkToken: () => undefined,
    findGrant: () => ({ role: "admin" }),
    watch: (tokenId, onEnd) => {
      watching.set(onEnd, tokenId);
      return () => watching.delete(onEnd);
    },
  };
  const ending = new AbortController();
  const begun = Promise.withResolvers<void>();
  const handlers = fakeHandlers({
    status: ({ signal: lifetime }: { readonly signal: AbortSignal }) => {
      begun.resolve();
      return rejectOnAbort(lifetime);
    },
    async *watchEvents({ signal: lifetime }: { readonly signal: AbortSignal }) {
      yield { events: [], unreachable: [], isCut: false };
      await rejectOnAbort(lifetime);
    },
  });
  const server = await startApiServer({
    ...{ handlers, socketPath, access, shutdownSignal: ending.signal, logger: silentLogger },
    exec: {
      clock,
      open: async (_, client, { signal: lifetime }) => {
        await client.send({ kind: "ready" }, { signal });
        await rejectOnAbort(lifetime).catch(() => undefined);
        const { code, message } = lifetime.reason;
        await client.send({ kind: "error", code, message }, { signal });
        await client.close();
      },
    },
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const listener = await startTlsListener(t, await createCredentials("c1"), socketPath);
  const client = createApiClient(tlsTransport({ ...listener, tokenId: "a1", secret: "s" }));
  return { client, watching, ending, begun: begun.promise, server };
}

type Started = Awaited<ReturnType<typeof start>>;

const selection = { object: "", reason: "", limit: 1 };

/** Opens a slow request, a stream and an exec session, and returns their outcomes. */
async function openAll({ client, begun }: Started) {
  const request = client.call("status", { signal });
  const stream = client.stream("watchEvents", { query: selection, signal })[Symbol.asyncIterator]();
  const link = new ExecLink(await client.openExecStream({ signal }), clock);
  const target = { taskId: taskId("t1"), stdin: false };
  await link.send({ kind: "request", request: { kind: "attach", ...target } }, { signal });
  await Promise.all([begun, stream.next(), link.next()]);
  return { request, stream: stream.next(), execFrame: link.next(), close: () => link.close() };
}

t.test(
  "revoking a token ends its requests, streams and exec sessions with the reason",
  async (t) => {
    const started = await start(t);
    const { request, stream, execFrame, close } = await openAll(started);
    t.strictSame([...started.watching.values()], ["a1", "a1", "a1"]);
    for (const onEnd of started.watching.keys()) onEnd({ summary: "The token was revoked." });
    const reason = { code: "unauthorized", message: "The token was revoked." };
    await t.rejects(request, reason);
    await t.rejects(stream, reason);
    t.strictSame(await execFrame, { kind: "error", ...reason });
    await close();
  },
);

t.test("on shutdown, open requests receive the reason before the server closes", async (t) => {
  const started = await start(t);
  const { request, stream, execFrame, close } = await openAll(started);
  const reason = { code: "unreachable", message: "This node was removed." } as const;
  started.ending.abort(new ApiError(reason.code, reason.message));
  const closed = started.server[Symbol.asyncDispose]();
  await t.rejects(request, reason);
  await t.rejects(stream, reason);
  t.strictSame(await execFrame, { kind: "error", ...reason });
  await close();
  await closed;
  t.equal(started.watching.size, 0, "all token watchers are removed");
});
