/**
 * Streaming calls between nodes; see `rpc.ts`. Each frame holds at most 4 MiB.
 *
 * - **Duplex:** raw frames in both directions, for tunnels and bulk data.
 * - **Stream:** one request, then responses as fast as the transport's flow control allows.
 * - **Pull stream:** one request, then one response each time the caller asks for the next.
 */
import { z } from "zod";
import { type Abortable, onAbort } from "../lib/async.ts";
import { CodedError, codeOf, messageOf, type NodeId } from "../lib/index.ts";
import { NetworkError } from "./errors.ts";
import type { PeerStream, TrafficClass } from "./peer-network.ts";
import {
  type CallContext,
  decodeMessage,
  encodeMessage,
  optionalDeadline,
  type RpcHost,
  type RpcProtocol,
  translateFailure,
} from "./rpc.ts";

export type DuplexProtocol = TrafficClass & {
  readonly id: string;
  /** The deadline for opening the stream. */
  readonly openTimeoutMs?: number;
  /** Streams that a node serves at a time. Further ones are reset. */
  readonly maxConcurrent?: number;
};

/** The handler closes the stream. If it rejects, the stream is reset. */
export function serveDuplex(
  { network }: RpcHost,
  { id, maxConcurrent = Number.POSITIVE_INFINITY }: DuplexProtocol,
  handler: (stream: PeerStream, from: NodeId) => Promise<void>,
): void {
  let active = 0;
  network.handleStream(id, async (from, stream) => {
    if (active >= maxConcurrent)
      throw new Error(`Too many concurrent calls of ${id}. Try again shortly.`);
    active += 1;
    try {
      await handler(stream, from);
    } finally {
      active -= 1;
    }
  });
}

/** Opens a stream to another node; `signal` covers only that. @throws NotServedError, NetworkError */
export async function openDuplex(
  { network, clock }: RpcHost,
  protocol: DuplexProtocol,
  node: NodeId,
  { signal }: Abortable,
): Promise<PeerStream> {
  using limit = optionalDeadline(clock, { signal, timeoutMs: protocol.openTimeoutMs });
  return await network
    .openStream(node, protocol.id, { signal: limit.signal, isBulk: protocol.isBulk })
    .catch(translateFailure);
}

/** The signal aborts when the caller cancels or disconnects. */
export type StreamHandler<Request, Response> = (
  request: Request,
  context: CallContext,
) => AsyncIterable<Response>;

/** The call starts with the iteration, and leaving the loop cancels it. */
export type StreamClient<Request, Response> = (
  node: NodeId,
  request: Request,
  options: Abortable,
) => AsyncIterable<Response>;

type StreamProtocol<Request, Response> = RpcProtocol<Request, Response> & DuplexProtocol;

/** Defines a protocol with one request and many responses. Its deadlines cover the whole call. */
export function streamProtocol<Request, Response>(protocol: StreamProtocol<Request, Response>) {
  return { kind: "stream", ...protocol } as const;
}

/** Serves a protocol and returns its client. A handler's failure reaches other nodes as a reset. */
export function serveStream<Request, Response>(
  host: RpcHost,
  protocol: StreamProtocol<Request, Response> & { readonly kind: "stream" },
  handler: NoInfer<StreamHandler<Request, Response>>,
): StreamClient<Request, Response> {
  serveDuplex(host, protocol, async (stream, from) => {
    const caller = readCaller(stream);
    using limit = optionalDeadline(host.clock, {
      signal: caller.signal,
      timeoutMs: protocol.handlerTimeoutMs,
    });
    const { signal } = limit;
    {
      using _reset = resetOnAbort(stream, signal);
      const request = decodeMessage(protocol.request, await caller.next());
      // The caller sends nothing more: this read only detects that it has left.
      void caller.next();
      for await (const response of handler(request, { from, signal })) {
        await stream.send(encodeMessage(response), { signal });
      }
    }
    await stream.close();
  });
  return async function* (node, request, options) {
    using limit = optionalDeadline(host.clock, {
      signal: options.signal,
      timeoutMs: protocol.timeoutMs,
    });
    const { signal } = limit;
    if (node === host.network.self) return yield* handler(request, { from: node, signal });
    const stream = await openDuplex(host, protocol, node, { signal });
    try {
      using _reset = resetOnAbort(stream, signal);
      await stream.send(encodeMessage(request), { signal });
      for await (const frame of stream.frames()) yield decodeMessage(protocol.response, frame);
    } finally {
      await stream.close();
    }
  };
}

export type PullProtocol<Request, Response> = Pick<
  RpcProtocol<Request, Response>,
  "id" | "request" | "response"
>;

const pullFrameSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("answer"), answer: z.unknown() }),
  z.object({ kind: z.literal("end") }),
  z.object({ kind: z.literal("failure"), code: z.string(), message: z.string() }),
]);

/**
 * Serves a generator that stays suspended at each `yield` until the caller asks for more, so it can
 * hold a resource for as long as the caller uses it. Its failures keep their code and message.
 *
 * Such a call may take hours and has no deadline. Instead, both sides run under the signal of
 * `watchPeer`, which must abort with the one it is given, or when the peer is down.
 */
export function servePullStream<Request, Response>(
  host: RpcHost &
    Abortable & {
      readonly watchPeer: (peer: NodeId, options: Abortable) => Abortable & Disposable;
    },
  protocol: PullProtocol<Request, Response>,
  handler: NoInfer<StreamHandler<Request, Response>>,
): StreamClient<Request, Response> {
  serveDuplex(host, protocol, async (stream, from) => {
    using watch = host.watchPeer(from, host);
    await servePulls(stream, watch, (request, signal) =>
      handler(decodeMessage(protocol.request, request), { from, signal }),
    );
  });
  return async function* (node, request, options) {
    using watch = host.watchPeer(node, options);
    const { signal } = watch;
    try {
      if (node === host.network.self) return yield* handler(request, { from: node, signal });
      const stream = await openDuplex(host, protocol, node, { signal });
      for await (const response of pull(stream, request, signal))
        yield protocol.response.parse(response);
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    }
  };
}

async function* pull(
  stream: PeerStream,
  request: unknown,
  signal: AbortSignal,
): AsyncIterable<unknown> {
  using _reset = resetOnAbort(stream, signal);
  try {
    await stream.send(encodeMessage(request), { signal });
    for await (const bytes of stream.frames()) {
      const frame = decodeMessage(pullFrameSchema, bytes);
      if (frame.kind === "end") return;
      if (frame.kind === "failure") throw new CodedError(frame.code, frame.message);
      yield frame.answer;
      await stream.send(encodeMessage("next"), { signal });
    }
    throw new NetworkError(
      "unreachable",
      "The stream ended unexpectedly. Check the other node's daemon, then try again.",
    );
  } finally {
    reset(stream);
  }
}

async function servePulls(
  stream: PeerStream,
  options: Abortable,
  respond: (request: Uint8Array, signal: AbortSignal) => AsyncIterable<unknown>,
): Promise<void> {
  const caller = readCaller(stream);
  const signal = AbortSignal.any([options.signal, caller.signal]);
  using _reset = resetOnAbort(stream, signal);
  const send = (frame: z.infer<typeof pullFrameSchema>) =>
    stream.send(encodeMessage(frame), { signal });
  const request = await caller.next();
  // A read is always pending, so that the handler is cancelled as soon as the caller leaves.
  let pulled = caller.next();
  try {
    for await (const response of respond(request, signal)) {
      await send({ kind: "answer", answer: response });
      await pulled;
      signal.throwIfAborted();
      pulled = caller.next();
    }
    await send({ kind: "end" });
  } catch (error) {
    if (signal.aborted) return;
    await send({ kind: "failure", code: codeOf(error) ?? "internal", message: messageOf(error) });
  }
  // The caller ends the stream first: an earlier reset could discard the last frame.
  await pulled;
  reset(stream);
}

/** Reads the caller's frames. Once they end or break, `signal` aborts and `next` returns no bytes. */
function readCaller(stream: PeerStream): Abortable & { next(): Promise<Uint8Array> } {
  const frames = stream.frames()[Symbol.asyncIterator]();
  const disconnected = new AbortController();
  const next = async () => {
    const frame = await frames.next().catch(() => undefined);
    if (frame !== undefined && frame.done !== true) return frame.value;
    disconnected.abort(new NetworkError("unreachable", "The caller has disconnected."));
    return new Uint8Array();
  };
  return { signal: disconnected.signal, next };
}

export function resetOnAbort(stream: PeerStream, signal: AbortSignal): Disposable {
  return onAbort(signal, () => reset(stream));
}

function reset(stream: PeerStream): void {
  stream.abort(new Error("The call was cancelled."));
}
