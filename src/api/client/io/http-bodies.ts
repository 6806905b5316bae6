import type { ClientRequest, IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import type { Bytes } from "../../../lib/piece.ts";
import { ApiError } from "../../contract/problem.ts";

/** Sends bytes until they end or the daemon has answered. `fail` hears why they could not be read. */
export function pour(body: Bytes, outgoing: ClientRequest, fail: (error: Error) => void): void {
  const source = Readable.from(body, { objectMode: false });
  source.on("error", (error) => {
    fail(error);
    outgoing.destroy();
  });
  outgoing.once("response", (response) => {
    // A request that is over has let go of its socket, which would keep the process alive.
    const { socket } = response;
    response.once("close", () => socket.destroy());
  });
  outgoing.once("close", () => source.destroy());
  source.pipe(outgoing);
}

export async function* bytesOf(
  response: IncomingMessage,
  { where, signal }: { readonly where: string; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array> {
  try {
    yield* response;
  } catch (cause) {
    if (signal.aborted) throw signal.reason;
    const what = `The daemon at ${where} went away. The connection broke before its answer was complete.`;
    throw new ApiError("unreachable", what, { cause });
  }
}

/**
 * Not by `node:readline`: that emits what ends its stream also when nobody reads on, as after a
 * watch that was given up, and an error that nobody listens for ends the process.
 */
export async function* linesOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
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
