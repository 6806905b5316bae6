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

/** Of clients of one API server at a time. */
const maxConsoles = 256;
/** How long a client may take to say what it wants. */
const requestTimeoutMs = 10_000;
/** How long one whose console was ended may take to hear why. */
const farewellMs = 2_000;

/** Brings a client and the process in a container together, until one of them ends. */
export type OpenConsole = (
  request: ConsoleRequest,
  client: ConsolePort,
  options: Asking,
) => Promise<void>;

/** For how long a request may go on: until its connection closes, or its access ends. */
export type LifeOf = (request: IncomingMessage, connection: EventEmitter) => AbortSignal;

type UpgradeOptions = {
  readonly open: OpenConsole;
  readonly gate: Gate;
  readonly lifeOf: LifeOf;
  readonly clock: Clock;
  /** Ends what is open. */
  readonly signal: AbortSignal;
};

/** Serves consoles on connections of an HTTP server that their clients ask to upgrade. */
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
    return new ApiError("not_found", `Nothing is upgraded at ${request.url} in this API.`);
  }
  return count < maxConsoles
    ? undefined
    : new ApiError("busy", `This node serves ${count} consoles already.`);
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
    leaving = setTimeout(() => link.abort(new Error("The console was ended.")), farewellMs);
  };
  life.addEventListener("abort", leave, { once: true });
  const timer = setTimeout(() => link.abort(new Error("no request")), requestTimeoutMs);
  try {
    const first = await link.next().finally(() => clearTimeout(timer));
    if (first?.kind !== "request")
      throw new ApiError("invalid", "A console begins with a request.");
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
