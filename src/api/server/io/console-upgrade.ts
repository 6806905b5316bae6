// The API endpoint for exec sessions: authenticates the HTTP upgrade and runs the session.

import type { EventEmitter } from "node:events";
import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";
import { type Clock, codeOf, messageOf } from "../../../lib/index.ts";
import { ConsoleLink, type ConsolePort, type ConsoleStream } from "../../contract/console/link.ts";
import type { ConsoleRequest } from "../../contract/console/request.ts";
import { ApiError, errorFieldsOf, isProblemCode } from "../../contract/problem.ts";
import type { Asking } from "../handler.ts";
import { acceptConsole, isConsoleUpgrade, refuseUpgrade } from "./accept-console.ts";
import type { Gate } from "./gate.ts";

/** Maximum number of concurrent sessions per API server. */
const maxConsoles = 256;
/** Time allowed for the client's request frame. */
const requestTimeoutMs = 10_000;
/** Time allowed for a client to read why its session was terminated. */
const farewellMs = 2_000;

/** Connects a client to a process in a container until either side ends. */
export type OpenConsole = (
  request: ConsoleRequest,
  client: ConsolePort,
  options: Asking,
) => Promise<void>;

/** Creates a signal that aborts when a request's connection closes or its token becomes invalid. */
export type LifeOf = (request: IncomingMessage, connection: EventEmitter) => AbortSignal;

type UpgradeOptions = {
  readonly open: OpenConsole;
  readonly gate: Gate;
  readonly lifeOf: LifeOf;
  readonly clock: Clock;
  /** Aborts all open sessions. */
  readonly signal: AbortSignal;
};

/** Handles the server's upgrade requests as exec sessions. */
export function serveConsoles(server: Server, options: UpgradeOptions): void {
  let count = 0;
  server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on("error", () => undefined);
    const refusal = refusalOf(request, options, count);
    if (refusal !== undefined) {
      refuseUpgrade(socket, refusal.code, refusal.message, refusal);
      return;
    }
    count += 1;
    socket.once("close", () => {
      count -= 1;
    });
    const life = options.lifeOf(request, socket);
    acceptConsole(request, socket, head)
      .then((stream) => serve(stream, { request, life }, options))
      .catch(() => socket.destroy());
  });
}

function refusalOf(
  request: IncomingMessage,
  { gate }: UpgradeOptions,
  count: number,
): ApiError | undefined {
  const unauthorized = gate.whyUnauthorized(request);
  if (unauthorized !== undefined) return unauthorized;
  if (!isConsoleUpgrade(request)) {
    return new ApiError("not_found", `There is no upgrade endpoint at ${request.url} in this API.`);
  }
  return count < maxConsoles
    ? undefined
    : new ApiError(
        "busy",
        `This node has reached its limit of ${count} exec sessions. Close one, or connect to another node.`,
      );
}

async function serve(
  stream: ConsoleStream,
  { request, life }: { readonly request: IncomingMessage; readonly life: AbortSignal },
  { open, gate, clock, signal }: UpgradeOptions,
): Promise<void> {
  const link = new ConsoleLink(stream, clock);
  const end = () => link.abort(new Error("The daemon is stopping."));
  signal.addEventListener("abort", end, { once: true });
  let leaving: NodeJS.Timeout | undefined;
  const leave = () => {
    leaving = setTimeout(
      () => link.abort(new Error("The exec session was terminated.")),
      farewellMs,
    );
  };
  life.addEventListener("abort", leave, { once: true });
  const timer = setTimeout(
    () => link.abort(new Error("Timed out waiting for the request frame.")),
    requestTimeoutMs,
  );
  try {
    const first = await link.next().finally(() => clearTimeout(timer));
    if (first?.kind !== "request")
      throw new ApiError("invalid", "An exec session must start with a request frame.");
    (await gate.guardOf(request))?.checkEntry(first.request.taskId);
    await open(first.request, link, { ...gate.whoAsks(request), signal: life });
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
    clearTimeout(leaving);
    life.removeEventListener("abort", leave);
    signal.removeEventListener("abort", end);
  }
}
