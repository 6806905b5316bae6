/**
 * Typed calls between nodes. A feature defines a protocol, serves it, and gets a client that
 * reaches any node, this one included. Messages are msgpack and are validated on receipt; a local
 * call goes straight to the handler. Streaming calls are in `rpc-stream.ts`.
 */
import type { z } from "zod";
import { type Abortable, deadline } from "../lib/async.ts";
import { type Clock, messageOf, type NodeId } from "../lib/index.ts";
import { Semaphore } from "../lib/semaphore.ts";
import { NetworkError } from "./errors.ts";
import { PeerCodec } from "./peer-codec.ts";
import type { PeerNetwork, TrafficClass } from "./peer-network.ts";

export type RpcHost = { readonly network: PeerNetwork; readonly clock: Clock };

export type RpcProtocol<Request, Response> = TrafficClass & {
  /** `/skein/NAME/VERSION`. A change that older nodes would misread needs a new id. */
  readonly id: string;
  /** An `undefined` request is sent as an empty body. */
  readonly request: z.ZodType<Request>;
  readonly response: z.ZodType<Response>;
  /** The caller's deadline. The network ends a remote unary call after 30 s regardless. */
  readonly timeoutMs?: number;
  /** The handler's deadline for a call from another node. */
  readonly handlerTimeoutMs?: number;
};

/** `from` is an authenticated member; any further authorization is up to the handler. */
export type CallContext = Abortable & { readonly from: NodeId };

/** `timeoutMs` overrides that of the protocol. */
type CallOptions = Abortable & { readonly timeoutMs?: number | undefined };

/** @throws NotServedError, NetworkError as `PeerNetwork.request`, or what a local handler throws. */
export type UnaryClient<Request, Response> = (
  node: NodeId,
  request: Request,
  options: CallOptions,
) => Promise<Response>;

/** Defines a protocol with one request and one response, each at most 1 MiB. */
export function unaryProtocol<Request, Response>(protocol: RpcProtocol<Request, Response>) {
  return { kind: "unary", ...protocol } as const;
}

type UnaryProtocol<Request, Response> = RpcProtocol<Request, Response> & { readonly kind: "unary" };

/** Serves a protocol and returns its client. */
export function serveUnary<Request, Response>(
  host: RpcHost,
  protocol: UnaryProtocol<Request, Response>,
  handler: NoInfer<(request: Request, context: CallContext) => Promise<Response>>,
): UnaryClient<Request, Response> {
  const { network, clock } = host;
  network.handle(protocol.id, async (from, body, { signal }) => {
    const request = decodeMessage(protocol.request, body);
    using limit = optionalDeadline(clock, { signal, timeoutMs: protocol.handlerTimeoutMs });
    return encodeMessage(await handler(request, { from, signal: limit.signal }));
  });
  const callRemote = unaryClient(host, protocol);
  return async (node, request, { signal, timeoutMs = protocol.timeoutMs }) => {
    if (node !== network.self) return await callRemote(node, request, { signal, timeoutMs });
    using limit = optionalDeadline(clock, { signal, timeoutMs });
    return await handler(request, { from: node, signal: limit.signal });
  };
}

/** A client that reaches other nodes only, for code that does not own the handler. */
export function unaryClient<Request, Response>(
  { network, clock }: RpcHost,
  protocol: UnaryProtocol<Request, Response>,
): UnaryClient<Request, Response> {
  return async (node, request, { signal, timeoutMs = protocol.timeoutMs }) => {
    using limit = optionalDeadline(clock, { signal, timeoutMs });
    const body = request === undefined ? new Uint8Array() : encodeMessage(request);
    const response = await network
      .request(node, protocol.id, body, { signal: limit.signal, isBulk: protocol.isBulk })
      .catch(translateFailure);
    return decodeMessage(protocol.response, response);
  };
}

/**
 * Calls many nodes, at most `concurrency` at a time and each within `timeoutMs`. Never rejects:
 * every target ends up in one of the two maps, in the order given. After an abort, the targets
 * that were not called yet fail with its reason.
 */
export async function fanOut<Target, Result>(
  targets: Iterable<Target>,
  call: (target: Target, options: Abortable) => Promise<Result>,
  options: CallOptions & { readonly clock: Clock; readonly concurrency?: number },
): Promise<{
  readonly results: ReadonlyMap<Target, Result>;
  readonly failures: ReadonlyMap<Target, unknown>;
}> {
  const slots = new Semaphore(options.concurrency ?? Number.POSITIVE_INFINITY);
  const attempt = async (target: Target) => {
    try {
      using _slot = await slots.acquire(options);
      using limit = optionalDeadline(options.clock, options);
      return { ok: true, target, result: await call(target, { signal: limit.signal }) } as const;
    } catch (error) {
      return { ok: false, target, error } as const;
    }
  };
  const results = new Map<Target, Result>();
  const failures = new Map<Target, unknown>();
  for (const outcome of await Promise.all(Array.from(targets, attempt))) {
    if (outcome.ok) results.set(outcome.target, outcome.result);
    else failures.set(outcome.target, outcome.error);
  }
  return { results, failures };
}

const notServedText = "is still starting, or needs an upgrade.";

/**
 * The peer has no handler for the protocol. The code stays `refused`, so that a handler which
 * rethrows this does not look unserved itself.
 */
export class NotServedError extends NetworkError {
  constructor(cause: NetworkError) {
    super("refused", `It ${notServedText}`, { cause, remoteCode: "not_served" });
  }
}

export function translateFailure(error: unknown): never {
  const isNotServed = error instanceof NetworkError && error.remoteCode === "not_served";
  throw isNotServed ? new NotServedError(error) : error;
}

/** A sentence for the user on why a call failed. `subject` names the peer. */
export function describeRpcFailure(error: unknown, subject: string): string {
  if (error instanceof NotServedError) return `${subject} ${notServedText}`;
  const isUnanswered = error instanceof NetworkError && error.code !== "refused";
  return isUnanswered
    ? `${subject} does not respond. Check its daemon and network.`
    : messageOf(error);
}

const codec = new PeerCodec();

export function encodeMessage(message: unknown): Uint8Array {
  return codec.pack(message);
}

export function decodeMessage<Message>(schema: z.ZodType<Message>, bytes: Uint8Array): Message {
  return schema.parse(bytes.byteLength === 0 ? undefined : codec.unpack(bytes));
}

export function optionalDeadline(
  clock: Clock,
  { signal, timeoutMs }: CallOptions,
): Abortable & Disposable {
  if (timeoutMs === undefined) return { signal, [Symbol.dispose]: () => undefined };
  return deadline(clock, { signal, timeoutMs });
}
