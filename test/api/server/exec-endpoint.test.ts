import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import {
  decodeExecFrame,
  type ExecFrame,
  ExecLink,
  type ExecSessionRequest,
  encodeExecFrame,
} from "../../../src/api/contract/exec/index.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger, taskId } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";

const { signal } = new AbortController();
const request: ExecSessionRequest = {
  ...{ kind: "exec", taskId: taskId("t1"), command: ["sh"], environment: {} },
  ...{ tty: false, stdin: true },
};

/** Starts the real server and transport with a session that echoes its input. */
async function start(t: Test, refusal?: string) {
  const directory = mkdtempSync(join(tmpdir(), "skein-console-"));
  const socketPath = join(directory, "api.sock");
  const requests: ExecSessionRequest[] = [];
  const server = await startApiServer({
    handlers: {},
    socketPath,
    access: {
      checkToken: () => (refusal === undefined ? undefined : { summary: refusal }),
      findGrant: () => ({ role: "admin" }),
      watch: () => () => undefined,
    },
    exec: {
      clock,
      open: async (received, client) => {
        requests.push(received);
        for (let frame = await client.next(); frame !== undefined; frame = await client.next()) {
          if (frame.kind === "input_end") break;
          if (frame.kind !== "input") continue;
          await client.send({ ...frame, kind: "output", stream: "stdout" }, { signal });
        }
        await client.send({ kind: "exited", exitCode: 4 }, { signal });
        await client.close();
      },
    },
    logger: silentLogger,
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const client = createApiClient(socketTransport(socketPath));
  const openLink = async () => new ExecLink(await client.openExecStream({ signal }), clock);
  return { socketPath, requests, client, openLink, server };
}

t.test("an exec session streams both ways over an upgraded connection until exit", async (t) => {
  const { requests, openLink } = await start(t);
  const link = await openLink();
  await link.send({ kind: "request", request }, { signal });
  const sent = Buffer.alloc(3_000_000, "skein ");
  const sending = (async () => {
    for (let at = 0; at < sent.length; at += 60_000) {
      await link.send({ kind: "input", bytes: sent.subarray(at, at + 60_000) }, { signal });
    }
    await link.send({ kind: "input_end" }, { signal });
  })();
  const parts: Uint8Array[] = [];
  let last: ExecFrame | undefined;
  for (let frame = await link.next(); frame !== undefined; frame = await link.next()) {
    if (frame.kind === "output") parts.push(frame.bytes);
    last = frame;
  }
  await sending;
  t.ok(Buffer.concat(parts).equals(sent));
  t.same(last, { kind: "exited", exitCode: 4 });
  t.same(requests, [request]);
  await link.close();
});

t.test("an exec session requires a token", async (t) => {
  const { client } = await start(t, "Give a token.");
  await t.rejects(client.openExecStream({ signal }), {
    code: "unauthorized",
    message: /Give a token/,
  });
});

t.test("invalid upgrades and frames are rejected without affecting later sessions", async (t) => {
  const { socketPath, openLink } = await start(t);
  const upgrade = (path: string, protocol: string) =>
    `POST ${path} HTTP/1.1\r\nHost: skein\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`;
  const exchange = async (...parts: readonly (string | Uint8Array)[]) => {
    const socket = connect(socketPath);
    for (const part of parts) socket.write(part);
    const chunks: Buffer[] = [];
    for await (const chunk of socket) chunks.push(chunk as Buffer);
    return Buffer.concat(chunks).toString("latin1");
  };
  t.match(await exchange(upgrade("/v1/console", "h2c")), /^HTTP\/1\.1 404 .*not_found/s);
  t.match(await exchange(upgrade("/v1/status", "skein-console/1")), /^HTTP\/1\.1 404 /);
  const good = upgrade("/v1/console", "skein-console/1");
  const huge = await exchange(good, Uint8Array.of(0xff, 0xff, 0xff, 0xff, 1));
  t.match(huge, /announced a frame of 4294967295 bytes/);
  const early = Uint8Array.of(0, 0, 0, 1, 0x05);
  t.match(await exchange(good, early), /invalid signal name/);
  t.match(await exchange(good, Uint8Array.of(0, 0, 0, 1, 0x11)), /must start with a request/);
  const link = await openLink();
  await link.send({ kind: "request", request }, { signal });
  await link.send({ kind: "input_end" }, { signal });
  t.same(await link.next(), { kind: "exited", exitCode: 4 });
  await link.close();
});

t.test("stopping the server ends its exec sessions", async (t) => {
  const { openLink, server } = await start(t);
  const link = await openLink();
  await link.send({ kind: "request", request }, { signal });
  await link.send({ kind: "input", bytes: Buffer.from("x") }, { signal });
  t.match(await link.next(), { kind: "output" });
  await server[Symbol.asyncDispose]();
  await t.rejects(async () => {
    if ((await link.next()) === undefined) throw new Error("it ended");
  });
  link.abort(new Error("over"));
});

t.test("exec frames round-trip, and oversized or invalid ones are rejected", async (t) => {
  const frames: readonly ExecFrame[] = [
    {
      kind: "request",
      request: { ...request, container: "web", size: { columns: 1, rows: 65_535 } },
    },
    { kind: "resize", size: { columns: 300, rows: 200 } },
    { kind: "exited", exitCode: -1 },
    { kind: "error", code: "busy", message: "later", exitCode: 126 },
    { kind: "signal", name: "SIGUSR1" },
    ...(["input_end", "alive", "ready", "detached"] as const).map((kind) => ({ kind })),
  ];
  for (const frame of frames) t.same(decodeExecFrame(encodeExecFrame(frame)), frame);
  const input = { kind: "input", bytes: new Uint8Array(64 * 1024 + 1) } as const;
  t.throws(() => decodeExecFrame(encodeExecFrame(input)), { code: "invalid" });
  const resize = { kind: "resize", size: { columns: 0, rows: 5 } } as const;
  t.throws(() => decodeExecFrame(encodeExecFrame(resize)), { code: "invalid" });
  t.throws(() => decodeExecFrame(new Uint8Array(300_000).fill(1)), { code: "invalid" });
  const none = { ...request, command: [] };
  t.throws(() => decodeExecFrame(encodeExecFrame({ kind: "request", request: none })), {
    code: "invalid",
  });
});
