// Streams HTTP request and response bodies for the API client.

import type { ClientRequest, IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import type { Bytes } from "../../../lib/blob-ref.ts";
import { ApiError } from "../../contract/problem.ts";

/** Sends `body` until it ends or the daemon has responded. `onError` receives read errors. */
export function pipeRequestBody(
  body: Bytes,
  outgoing: ClientRequest,
  onError: (error: Error) => void,
): void {
  const source = Readable.from(body, { objectMode: false });
  source.on("error", (error) => {
    onError(error);
    outgoing.destroy();
  });
  outgoing.once("response", (response) => {
    // A finished request has detached from its socket, which would keep the process alive.
    const { socket } = response;
    response.once("close", () => socket.destroy());
  });
  outgoing.once("close", () => source.destroy());
  source.pipe(outgoing);
}

export async function* readResponseBytes(
  response: IncomingMessage,
  { where, signal }: { readonly where: string; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array> {
  try {
    yield* response;
  } catch (cause) {
    if (signal.aborted) throw signal.reason;
    const message = `Lost the connection to the daemon at ${where} before its response was complete. Check that it is running.`;
    throw new ApiError("unreachable", message, { cause });
  }
}

/**
 * Splits a byte stream into lines. Avoids `node:readline`, which emits the stream's error even
 * after the consumer has stopped, as in a cancelled watch. That unhandled error would end the
 * process.
 */
export async function* splitResponseLines(
  bytes: AsyncIterable<Uint8Array>,
): AsyncGenerator<string> {
  const decoder = new StringDecoder("utf8");
  let parts: string[] = [];
  for await (const chunk of bytes) {
    const [end = "", ...others] = decoder.write(chunk).split("\n");
    parts.push(end);
    for (const begin of others) {
      yield parts.join("");
      parts = [begin];
    }
  }
  const rest = parts.join("") + decoder.end();
  if (rest !== "") yield rest;
}
