// The channels of exec and attach. A WebSocket numbers them, and SPDY has a named stream for each.

import { withTimeout } from "../../../../lib/async.ts";
import { messageOf, raceAbort } from "../../../../lib/index.ts";
import { type Operation, readFlag, type UpgradedStream } from "../../api/request.ts";
import { encodeData, type SpdyFrame, serveSpdy } from "./spdy.ts";

export const channels = {
  stdin: 0,
  stdout: 1,
  stderr: 2,
  error: 3,
  resize: 4,
  close: 255,
} as const;

type ChannelName = keyof typeof channels;

const openTimeoutMs = 30_000;

export function versionOf(protocol: string): number {
  return Number(/v(\d)\./.exec(protocol)?.[1] ?? 1);
}

/** Waits for the client's SPDY streams, and presents them as the messages of a WebSocket. */
export async function acceptSpdyChannels(
  stream: UpgradedStream,
  operation: Operation,
): Promise<UpgradedStream> {
  const { backend, caller } = operation;
  const frames = serveSpdy(stream, caller);
  const expected = listExpectedStreams(operation, stream.protocol);
  const timeout = { timeoutMs: openTimeoutMs, signal: caller.signal };
  const ids = await withTimeout(backend.clock, timeout, (signal) =>
    raceAbort(readStreamIds(frames, expected), signal),
  ).catch((error: unknown) => {
    stream.abort(new Error(messageOf(error)));
    throw error;
  });
  return {
    ...stream,
    send: async (message, options) => {
      const id = ids.get(message[0] ?? channels.error);
      if (id !== undefined) await stream.send(encodeData(id, message.subarray(1)), options);
    },
    async *frames() {
      for await (const frame of frames) yield* toMessages(frame, ids);
    },
    close: async (options) => {
      const ends = [...ids.values()].map((id) => encodeData(id, Buffer.alloc(0), true));
      await stream
        .send(Buffer.concat(ends), options)
        .then(() => stream.close(options), stream.abort);
    },
  };
}

function listExpectedStreams(operation: Operation, protocol: string): readonly ChannelName[] {
  const hasTerminal = readFlag(operation, "tty");
  const names: ChannelName[] = ["error"];
  if (readFlag(operation, "stdin")) names.push("stdin");
  if (readFlag(operation, "stdout")) names.push("stdout");
  if (readFlag(operation, "stderr") && !hasTerminal) names.push("stderr");
  if (hasTerminal && versionOf(protocol) >= 3) names.push("resize");
  return names;
}

/** Returns the stream id of each channel. */
async function readStreamIds(
  frames: AsyncIterator<SpdyFrame, undefined>,
  expected: readonly ChannelName[],
): Promise<ReadonlyMap<number, number>> {
  const ids = new Map<number, number>();
  while (ids.size < expected.length) {
    const { value: frame } = await frames.next();
    if (frame?.kind !== "open") throw new Error(`Expected the streams ${expected.join(", ")}.`);
    const name = expected.find((candidate) => candidate === frame.headers.get("streamtype"));
    if (name !== undefined) ids.set(channels[name], frame.id);
  }
  return ids;
}

function* toMessages(frame: SpdyFrame, ids: ReadonlyMap<number, number>): Iterable<Uint8Array> {
  const channel = [channels.stdin, channels.resize].find((input) => ids.get(input) === frame.id);
  if (channel === undefined) return;
  if (frame.kind === "data") yield Buffer.concat([Uint8Array.of(channel), frame.bytes]);
  if (frame.kind !== "data" || frame.isLast) yield Uint8Array.of(channels.close, channel);
}
