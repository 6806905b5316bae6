// Sends and serves one request and its response over a libp2p stream or a bulk stream.

import type { Connection, Stream } from "@libp2p/interface";
import { lpStream } from "@libp2p/utils";
import { z } from "zod";
import { codeOf, messageOf, type NodeId, nodeId, onAbort } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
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

const envelopeSchema = z.union([
  z.object({ ok: z.literal(true), body: z.instanceof(Uint8Array) }),
  z.object({
    ok: z.literal(false),
    code: z.string().max(maxCodeLength),
    message: z.string().max(maxErrorLength),
  }),
]);

type Envelope =
  | { readonly ok: true; readonly body: Uint8Array }
  | { readonly ok: false; readonly code: string; readonly message: string };

/** Sends one request on a new stream and returns the response. @throws NetworkError */
export async function sendUnaryRequest(
  connection: Connection,
  protocol: string,
  body: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  checkSize(body, { what: "request", maxBytes: maxBodyBytes });
  const peer = nodeId(connection.remotePeer.toString());
  if (signal.aborted) throw toAbortError(signal, peer);
  const bounded = timeoutSignal(maxWaitMs, signal);
  let stream: Stream | undefined;
  try {
    stream = await connection.newStream(protocol, {
      signal: bounded,
      negotiateFully: false,
      maxOutboundStreams: 1_000,
    });
    const frames = lpStream(stream, { maxDataLength: maxEnvelopeBytes });
    await frames.write(body, { signal: bounded });
    const response = await frames.read({ signal: bounded });
    stream.close({ signal: bounded }).catch(() => undefined);
    return unwrapResult(response.subarray());
  } catch (error) {
    if (error instanceof NetworkError) throw error;
    stream?.abort(error instanceof Error ? error : new Error(messageOf(error)));
    if (bounded.aborted) throw toAbortError(bounded, peer);
    throw toStreamError(error, { peer, protocol });
  }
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

/**
 * Reads one request and sends the handler's result or error. Never rejects. `limits` tightens the
 * defaults for unauthenticated peers.
 */
export async function serveUnaryRequest(
  stream: Stream,
  handler: (body: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>,
  limits?: { readonly maxBytes: number; readonly receiveMs: number },
): Promise<void> {
  const disconnected = new AbortController();
  stream.addEventListener("close", () => disconnected.abort(new Error("the caller disconnected")));
  const frames = lpStream(stream, { maxDataLength: limits?.maxBytes ?? maxBodyBytes });
  const signal = timeoutSignal(maxWaitMs, disconnected.signal);
  try {
    const receiveTimeout = timeoutSignal(limits?.receiveMs ?? maxReceiveMs);
    const body = await frames.read({ signal: AbortSignal.any([signal, receiveTimeout]) });
    const envelope = await wrapResult(() => handler(body.subarray(), signal));
    await frames.write(packr.pack(envelope), { signal });
    await stream.close({ signal });
  } catch (error) {
    stream.abort(error instanceof Error ? error : new Error(messageOf(error)));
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
    return unwrapResult(response);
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

function unwrapResult(bytes: Uint8Array): Uint8Array {
  const envelope = envelopeSchema.parse(packr.unpack(bytes));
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
