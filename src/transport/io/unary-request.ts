// Sends and serves requests with one response each, over a libp2p stream or a bulk stream.

import type { Connection, Stream } from "@libp2p/interface";
import { lpStream } from "@libp2p/utils";
import { z } from "zod";
import {
  type Abortable,
  codeOf,
  deadline,
  messageOf,
  type NodeId,
  nodeId,
  onAbort,
  toError,
} from "../../lib/index.ts";
import { systemClock, timeoutSignal } from "../../lib/io/system.ts";
import { NetworkError, toAbortError } from "../errors.ts";
import { checkSize, maxBodyBytes } from "../limits.ts";
import { PeerCodec } from "../peer-codec.ts";
import type { PeerStream } from "../peer-network.ts";

const packr = new PeerCodec();

const maxEnvelopeBytes = maxBodyBytes + 16 * 2 ** 10;
const maxCodeLength = 64;
const maxErrorLength = 2_000;
/** Upper limit on a request, regardless of the caller's timeout. */
const maxWaitMs = 30_000;
/** Time allowed for the request to arrive once its stream is open. */
const maxReceiveMs = 10_000;

/** Whether the server waits for another request on the stream. */
const keptOpenSchema = z.boolean().optional();

const envelopeSchema = z.union([
  z.object({ ok: z.literal(true), body: z.instanceof(Uint8Array), isKeptOpen: keptOpenSchema }),
  z.object({
    ok: z.literal(false),
    code: z.string().max(maxCodeLength),
    message: z.string().max(maxErrorLength),
    isKeptOpen: keptOpenSchema,
  }),
]);

type Envelope = Readonly<
  ({ ok: true; body: Uint8Array } | { ok: false; code: string; message: string }) & {
    isKeptOpen?: boolean | undefined;
  }
>;

type RequestStream = { readonly stream: Stream; readonly frames: ReturnType<typeof lpStream> };

/**
 * The streams that their servers keep open for another request, by protocol. Opening and closing a
 * stream takes twice as many packets as the request itself, and several times the CPU time.
 */
const idleStreams = new WeakMap<Connection, Map<string, RequestStream>>();
/** The protocols of which this node keeps a stream open as the server. One each is the limit. */
const keptProtocols = new WeakMap<Connection, Set<string>>();

/** Sends one request and returns the response. @throws NetworkError */
export async function sendUnaryRequest(
  connection: Connection,
  protocol: string,
  body: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  checkSize(body, { what: "request", maxBytes: maxBodyBytes });
  const peer = nodeId(connection.remotePeer.toString());
  if (signal.aborted) throw toAbortError(signal, peer);
  using limit = deadline(systemClock, { timeoutMs: maxWaitMs, signal });
  const bounded = { signal: limit.signal };
  let open = takeIdleStream(connection, protocol);
  let envelope: Envelope;
  try {
    open ??= await openRequestStream(connection, protocol, bounded);
    await open.frames.write(body, bounded);
    envelope = decodeEnvelope((await open.frames.read(bounded)).subarray());
  } catch (error) {
    open?.stream.abort(toError(error));
    if (error instanceof NetworkError) throw error;
    if (limit.signal.aborted) throw toAbortError(limit.signal, peer);
    throw toStreamError(error, { peer, protocol });
  }
  const idle = idleStreams.getOrInsertComputed(connection, () => new Map());
  if (envelope.isKeptOpen === true && !idle.has(protocol)) idle.set(protocol, open);
  else open.stream.close().catch(() => undefined);
  return unwrapResult(envelope);
}

function takeIdleStream(connection: Connection, protocol: string): RequestStream | undefined {
  const idle = idleStreams.get(connection);
  const open = idle?.get(protocol);
  idle?.delete(protocol);
  return open?.stream.status === "open" ? open : undefined;
}

async function openRequestStream(
  connection: Connection,
  protocol: string,
  { signal }: Abortable,
): Promise<RequestStream> {
  const options = { signal, negotiateFully: false, maxOutboundStreams: 1_000 };
  const stream = await connection.newStream(protocol, options);
  return { stream, frames: lpStream(stream, { maxDataLength: maxEnvelopeBytes }) };
}

/** Converts a libp2p stream failure to a {@link NetworkError}. */
export function toStreamError(
  error: unknown,
  { peer, protocol }: { readonly peer: string; readonly protocol: string },
): NetworkError {
  if (error instanceof Error && error.name === "UnsupportedProtocolError") {
    return new NetworkError(
      "refused",
      `Node ${peer} does not serve ${protocol}. Wait for it to start, or upgrade it.`,
      {
        cause: error,
        remoteCode: "not_served",
      },
    );
  }
  return new NetworkError("unreachable", `Node ${peer} did not respond: ${messageOf(error)}`, {
    cause: error,
  });
}

type Handler = (body: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

/**
 * Reads one request and sends the handler's result or error. Never rejects. `limits` tightens the
 * defaults for unauthenticated peers.
 */
export async function serveUnaryRequest(
  stream: Stream,
  handler: Handler,
  { maxBytes, receiveMs } = { maxBytes: maxBodyBytes, receiveMs: maxReceiveMs },
): Promise<void> {
  const server = new RequestServer(stream, handler, maxBytes);
  try {
    await server.respond(await server.receiveWithin(receiveMs), { isKeptOpen: false });
    await server.close();
  } catch (error) {
    stream.abort(toError(error));
  }
}

/**
 * Serves a member's requests on one stream until the member closes it. Further
 * streams of the same protocol serve one request each. Never rejects.
 */
export async function serveUnaryRequests(
  stream: Stream,
  handler: Handler,
  caller: { readonly connection: Connection; readonly isAdmitted: () => boolean },
): Promise<void> {
  const kept = keptProtocols.getOrInsertComputed(caller.connection, () => new Set());
  if (kept.has(stream.protocol)) return await serveUnaryRequest(stream, handler);
  kept.add(stream.protocol);
  const server = new RequestServer(stream, handler, maxBodyBytes);
  try {
    await server.respond(await server.receiveWithin(maxReceiveMs), { isKeptOpen: true });
    while (await server.serveNext(caller.isAdmitted));
    await server.close();
  } catch (error) {
    stream.abort(toError(error));
  } finally {
    kept.delete(stream.protocol);
  }
}

/** The serving side of a request stream. */
class RequestServer {
  readonly #stream: Stream;
  readonly #frames: RequestStream["frames"];
  readonly #handler: Handler;
  readonly #disconnected = new AbortController();

  constructor(stream: Stream, handler: Handler, maxBytes: number) {
    this.#stream = stream;
    this.#frames = lpStream(stream, { maxDataLength: maxBytes });
    this.#handler = handler;
    stream.addEventListener("close", () =>
      this.#disconnected.abort(new Error("the caller disconnected")),
    );
  }

  async receiveWithin(timeoutMs: number): Promise<Uint8Array> {
    using limit = this.#limit(timeoutMs);
    return (await this.#frames.read({ signal: limit.signal })).subarray();
  }

  async respond(body: Uint8Array, { isKeptOpen }: { readonly isKeptOpen: boolean }): Promise<void> {
    using limit = this.#limit(maxWaitMs);
    const envelope = await wrapResult(() => this.#handler(body, limit.signal));
    const response = packr.pack(isKeptOpen ? { ...envelope, isKeptOpen } : envelope);
    await this.#frames.write(response, { signal: limit.signal });
  }

  /** Waits for another request, however long. Returns false if the caller has closed its side. */
  async serveNext(isAdmitted: () => boolean): Promise<boolean> {
    let body: Uint8Array;
    try {
      body = (await this.#frames.read()).subarray();
    } catch (error) {
      if (this.#stream.remoteWriteStatus === "closed") return false;
      throw error;
    }
    if (!isAdmitted()) throw new Error("the caller is no longer a member");
    await this.respond(body, { isKeptOpen: true });
    return true;
  }

  async close(): Promise<void> {
    using limit = this.#limit(maxWaitMs);
    await this.#stream.close({ signal: limit.signal });
  }

  #limit(timeoutMs: number): Abortable & Disposable {
    return deadline(systemClock, { timeoutMs, signal: this.#disconnected.signal });
  }
}

/** Like {@link sendUnaryRequest}, on an open bulk stream. */
export async function sendBulkRequest(
  stream: PeerStream,
  body: Uint8Array,
  { peer, signal }: { readonly peer: NodeId; readonly signal: AbortSignal },
): Promise<Uint8Array> {
  const bounded = timeoutSignal(maxWaitMs, signal);
  using _reset = onAbort(bounded, () => stream.abort(new Error("the request was cancelled")));
  try {
    checkSize(body, { what: "request", maxBytes: maxBodyBytes });
    await stream.send(body, { signal: bounded });
    let response: Uint8Array = new Uint8Array();
    // Reading to the end frees the connection for the caller's next request.
    for await (const frame of stream.frames()) response = frame;
    return unwrapResult(decodeEnvelope(response));
  } catch (error) {
    throw bounded.aborted ? toAbortError(bounded, peer) : error;
  } finally {
    await stream.close();
  }
}

/** Like {@link serveUnaryRequest}, as the handler of a bulk stream. */
export async function serveBulkRequest(
  stream: PeerStream,
  handler: (body: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>,
): Promise<void> {
  const disconnected = new AbortController();
  const signal = timeoutSignal(maxWaitMs, disconnected.signal);
  using _reset = onAbort(signal, () => stream.abort(new Error("the request was cancelled")));
  const frames = stream.frames()[Symbol.asyncIterator]();
  const request = await frames.next();
  if (request.done) throw new Error("the caller sent no request");
  checkSize(request.value, { what: "request", maxBytes: maxBodyBytes });
  // The caller sends nothing more: this read only detects that it has left.
  frames.next().catch((error: unknown) => disconnected.abort(error));
  await stream.send(packr.pack(await wrapResult(() => handler(request.value, signal))), { signal });
  await stream.close({ signal });
}

function decodeEnvelope(bytes: Uint8Array): Envelope {
  return envelopeSchema.parse(packr.unpack(bytes));
}

function unwrapResult(envelope: Envelope): Uint8Array {
  if (envelope.ok) return envelope.body;
  throw new NetworkError("refused", envelope.message, { remoteCode: envelope.code });
}

async function wrapResult(work: () => Promise<Uint8Array>): Promise<Envelope> {
  try {
    const body = await work();
    checkSize(body, { what: "response", maxBytes: maxBodyBytes });
    return { ok: true, body };
  } catch (error) {
    return {
      ok: false,
      code: (codeOf(error) ?? "failed").slice(0, maxCodeLength),
      message: messageOf(error).slice(0, maxErrorLength),
    };
  }
}
