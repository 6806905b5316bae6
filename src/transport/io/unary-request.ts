// Sends and serves one request and its response over a libp2p stream.

import type { Connection, Stream } from "@libp2p/interface";
import { lpStream } from "@libp2p/utils";
import { z } from "zod";
import { codeOf, messageOf, nodeId } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { NetworkError, toAbortError } from "../errors.ts";
import { checkSize, maxBodyBytes } from "../limits.ts";
import { PeerCodec } from "../peer-codec.ts";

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
    const envelope = envelopeSchema.parse(
      packr.unpack((await frames.read({ signal: bounded })).subarray()),
    );
    stream.close({ signal: bounded }).catch(() => undefined);
    if (envelope.ok) return envelope.body;
    throw new NetworkError("refused", envelope.message, { remoteCode: envelope.code });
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
