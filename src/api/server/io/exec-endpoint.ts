// The API endpoint for exec sessions: authenticates the HTTP upgrade and runs the session.

import type { EventEmitter } from "node:events";
import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";
import { type Clock, codeOf, messageOf } from "../../../lib/index.ts";
import { type ExecChannel, ExecLink, type ExecStream } from "../../contract/exec/link.ts";
import type { ExecSessionRequest } from "../../contract/exec/request.ts";
import { isKubernetesPath } from "../../contract/http.ts";
import { ApiError, errorFieldsOf, isProblemCode, RateLimitError } from "../../contract/problem.ts";
import type { CallerContext } from "../handler.ts";
import type { Authenticator } from "./authenticator.ts";
import { execSession } from "./classify-request.ts";
import { acceptExecStream, isExecUpgrade, refuseUpgrade } from "./exec-handshake.ts";
import type { RequestLimiter } from "./request-limiter.ts";

/** Maximum number of concurrent sessions per API server. */
const maxSessions = 256;
/** Time allowed for the client's request frame. */
const requestTimeoutMs = 10_000;
/** Time allowed for a client to read why its session was terminated. */
const closeGraceMs = 2_000;

/** Connects a client to a process in a container until either side ends. */
export type OpenExecSession = (
  request: ExecSessionRequest,
  client: ExecChannel,
  options: CallerContext,
) => Promise<void>;

/** Creates a signal that aborts when a request's connection closes or its token becomes invalid. */
export type RequestSignalFactory = (
  request: IncomingMessage,
  connection: EventEmitter,
) => AbortSignal;

type UpgradeOptions = {
  readonly open: OpenExecSession;
  readonly authenticator: Authenticator;
  readonly limiter?: RequestLimiter | undefined;
  readonly requestSignal: RequestSignalFactory;
  readonly clock: Clock;
  /** Aborts all open sessions. */
  readonly signal: AbortSignal;
};

/** Handles the server's upgrade requests as exec sessions. */
export function serveExecSessions(server: Server, options: UpgradeOptions): void {
  let count = 0;
  server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    if (isKubernetesPath(request.url)) return;
    socket.on("error", () => undefined);
    const refusal = checkUpgrade(request, options, count);
    if (refusal !== undefined) {
      refuseUpgrade(socket, refusal.code, refusal.message, refusal);
      return;
    }
    count += 1;
    socket.once("close", () => {
      count -= 1;
    });
    const lifetime = options.requestSignal(request, socket);
    admitUpgrade(request, socket, options)
      .then(() => acceptExecStream(request, socket, head))
      .then((stream) => runSession(stream, { request, lifetime }, options))
      .catch((error: unknown) => {
        if (error instanceof RateLimitError)
          refuseUpgrade(socket, error.code, error.message, error);
        else socket.destroy();
      });
  });
}

async function admitUpgrade(
  request: IncomingMessage,
  connection: Duplex,
  { authenticator, limiter }: UpgradeOptions,
): Promise<void> {
  const { author } = authenticator.identifyCaller(request);
  await limiter?.admit({ ...execSession, author, request, connection });
}

function checkUpgrade(
  request: IncomingMessage,
  { authenticator }: UpgradeOptions,
  count: number,
): ApiError | undefined {
  const unauthorized = authenticator.authenticate(request);
  if (unauthorized !== undefined) return unauthorized;
  if (!isExecUpgrade(request)) {
    return new ApiError("not_found", `There is no upgrade endpoint at ${request.url} in this API.`);
  }
  return count < maxSessions
    ? undefined
    : new ApiError(
        "busy",
        `This node has reached its limit of ${count} exec sessions. Close one, or connect to another node.`,
      );
}

async function runSession(
  stream: ExecStream,
  { request, lifetime }: { readonly request: IncomingMessage; readonly lifetime: AbortSignal },
  { open, authenticator, clock, signal }: UpgradeOptions,
): Promise<void> {
  const link = new ExecLink(stream, clock);
  const onShutdown = () => link.abort(new Error("The daemon is stopping."));
  signal.addEventListener("abort", onShutdown, { once: true });
  let closeTimer: NodeJS.Timeout | undefined;
  const scheduleClose = () => {
    closeTimer = setTimeout(
      () => link.abort(new Error("The exec session was terminated.")),
      closeGraceMs,
    );
  };
  lifetime.addEventListener("abort", scheduleClose, { once: true });
  const timer = setTimeout(
    () =>
      link.abort(
        new Error("Timed out waiting for the request frame. Send it right after connecting."),
      ),
    requestTimeoutMs,
  );
  try {
    const first = await link.next().finally(() => clearTimeout(timer));
    if (first?.kind !== "request")
      throw new ApiError(
        "invalid",
        "An exec session must start with a request frame. Reconnect and send that frame first.",
      );
    (await authenticator.createGuard(request))?.checkExecAccess(first.request.taskId);
    await open(first.request, link, { ...authenticator.identifyCaller(request), signal: lifetime });
  } catch (error) {
    const code = codeOf(error);
    const problem = isProblemCode(code) ? code : "internal";
    await link
      .send(
        { kind: "error", code: problem, message: messageOf(error), ...errorFieldsOf(error) },
        { signal },
      )
      .catch(() => undefined);
  } finally {
    await link.close();
    clearTimeout(closeTimer);
    lifetime.removeEventListener("abort", scheduleClose);
    signal.removeEventListener("abort", onShutdown);
  }
}
