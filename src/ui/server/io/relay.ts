// The server of `skein ui --web`: serves the dashboard on loopback, and forwards its API requests
// over the CLI's connection.

import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { ApiTransport } from "../../../api/client/client.ts";
import type { ExecStream } from "../../../api/contract/exec/index.ts";
import { ApiError, maxRequestBytes, type ProblemCode } from "../../../api/contract/index.ts";
import {
  acceptExecStream,
  isExecUpgrade,
  refuseUpgrade,
} from "../../../api/server/io/exec-handshake.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { readTextBounded, TooLongError } from "../../../lib/io/bounded-stream.ts";
import { http } from "../../../lib/io/http.ts";
import { BrowserAuth } from "./browser-auth.ts";
import { dataHeaders, sendProblem } from "./responses.ts";

type RelayOptions = {
  readonly transport: ApiTransport;
  /** 0 picks a free port. */
  readonly port: number;
  /** Blocks changes, exec sessions and secret values, whatever the connection's role. */
  readonly isReadOnly: boolean;
  /** Called with a one-time sign-in URL, and with a new one after each sign-in. */
  readonly onAddress: (address: string) => void;
  /** Called when the cluster rejects the connection's token, or with the reason why it gets no new one. */
  readonly onRefused?: (reason?: string) => void;
};

const signInAgain = "Open the newest URL that the command printed.";

export async function startDashboardRelay(options: RelayOptions): Promise<AsyncDisposable> {
  const { transport, isReadOnly, onAddress } = options;
  let ticketDigest = "";
  const nextTicket = () => {
    const ticket = randomBytes(16).toString("base64url");
    ticketDigest = hash("sha256", ticket);
    onAddress(`http://127.0.0.1:${(server.address() as AddressInfo).port}/#ticket=${ticket}`);
  };
  const auth = new BrowserAuth({
    authMethod: { takes: "ticket", isReadOnly },
    validate: (ticket = "") =>
      hash("sha256", ticket) === ticketDigest
        ? undefined
        : `This URL has already been used. ${signInAgain}`,
    onSignIn: nextTicket,
  });
  const admit = (request: IncomingMessage) => {
    if (auth.authenticate(request) === undefined) throw new ApiError("unauthorized", signInAgain);
    if (isReadOnly && !isReading(request)) {
      throw new ApiError(
        "forbidden",
        "The dashboard was opened with --read-only. Restart it without that flag to make changes.",
      );
    }
  };
  const handle = async (request: IncomingMessage, response: ServerResponse) => {
    checkHost(request);
    if (await auth.handle(request, response)) return;
    admit(request);
    await forwardRequest(request, response, options);
  };
  const upgrade = async (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    checkHost(request);
    admit(request);
    await forwardExec(request, socket, head, transport);
  };

  const server = http.createServer((request, response) => {
    handle(request, response).catch((error: unknown) => {
      if (response.headersSent) response.destroy();
      else sendProblem(response, ...problemFor(error));
    });
  });
  const upgraded = new Set<Duplex>();
  server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    upgraded.add(socket.on("error", () => undefined).once("close", () => upgraded.delete(socket)));
    upgrade(request, socket, head).catch((error) => refuseUpgrade(socket, ...problemFor(error)));
  });
  await once(server.listen(options.port, "127.0.0.1"), "listening");
  nextTicket();
  return {
    [Symbol.asyncDispose]: async () => {
      const closed = once(server.close(), "close");
      server.closeAllConnections();
      for (const socket of upgraded) socket.destroy();
      await closed;
    },
  };
}

/** Prevents DNS rebinding. Any port is accepted, to allow tunnels. */
function checkHost({ headers: { host = "" } }: IncomingMessage): void {
  if (/^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/.test(host)) return;
  throw new ApiError(
    "forbidden",
    `The dashboard is served only as 127.0.0.1, not as "${host}". Open the URL that the command printed.`,
  );
}

/** The plan and doctor routes use POST, but change nothing. */
function isReading({ method, url = "", headers }: IncomingMessage): boolean {
  if (headers.upgrade !== undefined) return false;
  return method === "GET" || /^\/v1\/(plan|doctor)(\?|$)/.test(url);
}

function problemFor(error: unknown): readonly [ProblemCode, string] {
  if (error instanceof ApiError) return [error.code, error.message];
  return [isRefusedRenewal(error) ? "unauthorized" : "unreachable", messageOf(error)];
}

/** After `skein login`, the transport itself fails once its user has lost access. */
function isRefusedRenewal(error: unknown): boolean {
  return codeOf(error) === "unauthorized";
}

function untilClosed(connection: ServerResponse | Duplex): AbortSignal {
  const controller = new AbortController();
  connection.once("close", () => controller.abort());
  return controller.signal;
}

async function forwardRequest(
  request: IncomingMessage,
  response: ServerResponse,
  { transport, isReadOnly: isAsViewer, onRefused }: RelayOptions,
): Promise<void> {
  const { method = "GET", url: path = "" } = request;
  const signal = untilClosed(response);
  const body = await readBody(request);
  const onSent = () => undefined;
  const upstream = await transport
    .send({ method, path, body, isAsViewer, signal, onSent })
    .catch((error: unknown) => {
      if (isRefusedRenewal(error)) onRefused?.(messageOf(error));
      throw error;
    });
  if (upstream.status === 401) onRefused?.();
  response.writeHead(upstream.status, dataHeaders).flushHeaders();
  await pipeline(upstream.bytes ?? [], response);
}

async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const chunks = request.iterator({ destroyOnReturn: false });
  const text = await readTextBounded(chunks, maxRequestBytes).catch((error: unknown) => {
    if (!(error instanceof TooLongError)) throw error;
    throw new ApiError(
      "too_large",
      `The request exceeds the limit of ${maxRequestBytes} bytes. Use the CLI for larger requests.`,
    );
  });
  return text || undefined;
}

async function forwardExec(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  transport: ApiTransport,
): Promise<void> {
  const signal = untilClosed(socket);
  const daemon = isExecUpgrade(request) ? await transport.openExecStream?.({ signal }) : undefined;
  if (daemon === undefined)
    throw new ApiError(
      "not_found",
      `No WebSocket endpoint at ${request.url}. Exec sessions use /v1/console.`,
    );
  try {
    const browser = await acceptExecStream(request, socket, head);
    await Promise.all([
      forwardFrames(browser, daemon, signal),
      forwardFrames(daemon, browser, signal),
    ]);
  } catch {
    socket.destroy();
  } finally {
    daemon.abort(new Error("The browser disconnected."));
  }
}

async function forwardFrames(from: ExecStream, to: ExecStream, signal: AbortSignal): Promise<void> {
  for await (const frame of from.frames()) await to.send(frame, { signal });
  await to.close({ signal });
}
