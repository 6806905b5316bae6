import type { Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { type FrameFormat, FrameReader } from "../../../../../lib/frames.ts";
import type { LogLine, LogOptions } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";

/** The engine cuts a line into pieces of this size. */
const pieceBytes = 16 * 1024;
/** A line longer than this arrives as several. */
const maxLineBytes = 256 * 1024;
const format: FrameFormat = {
  lengthOffset: 4,
  lengthBytes: 4,
  limit: {
    // A larger length means that the reader has lost the frame boundaries.
    maxBytes: 4 * 2 ** 20,
    error: (length) => new Error(`The engine announced ${length} bytes of log.`),
  },
};

/** Opened by hand, because the client would collect a log that is not followed in memory. */
export async function openLogStream(
  engine: DockerEngine,
  containerId: string,
  { follow, tail = "all", signal }: Omit<LogOptions, "tail"> & { readonly tail?: number | "all" },
): Promise<Readable> {
  const request = {
    path: `/containers/${containerId}/logs?`,
    method: "GET",
    isStream: true,
    statusCodes: { 200: true, 404: "no such container", 500: "server error" },
    options: { follow, stdout: true, stderr: true, timestamps: true, tail },
  };
  return await engine.stream(
    `The logs of the container ${containerId} cannot be read`,
    (abortSignal) =>
      new Promise((resolve, reject) => {
        engine.docker.modem.dial({ ...request, abortSignal }, (error, result) => {
          if (error === null) resolve(result);
          else reject(error);
        });
      }),
    { signal },
  );
}

export type LogFrame = { readonly stream: LogLine["stream"]; readonly payload: Buffer };

/**
 * Takes apart the engine's multiplexed stream: each frame has a header of eight bytes, the
 * first being the stream and the last four the length. A container with a terminal has no
 * frames: its log starts with the digits of a timestamp, where a frame would name its stream.
 */
export async function* readFrames(chunks: AsyncIterable<Buffer>): AsyncGenerator<LogFrame> {
  const reader = new FrameReader(format);
  let pending: Buffer = Buffer.alloc(0);
  let isTerminal: boolean | undefined;
  for await (const chunk of chunks) {
    isTerminal ??= (chunk[0] ?? 0) >= 0x20;
    if (isTerminal) {
      const { lines, rest } = takeLines(Buffer.concat([pending, chunk]));
      for (const payload of lines) yield { stream: "stdout", payload };
      pending = rest;
      continue;
    }
    for (const { header, payload } of reader.push(chunk)) {
      yield { stream: header[0] === 2 ? "stderr" : "stdout", payload };
    }
  }
  if (pending.length > 0) yield { stream: "stdout", payload: pending };
}

/** The lines with their ends; a line without an end stays, unless it is too long to wait for. */
function takeLines(bytes: Buffer): { readonly lines: readonly Buffer[]; readonly rest: Buffer } {
  const lines: Buffer[] = [];
  let start = 0;
  for (let end = bytes.indexOf(10); end >= 0; end = bytes.indexOf(10, start)) {
    lines.push(bytes.subarray(start, end + 1));
    start = end + 1;
  }
  if (bytes.length - start > maxLineBytes) {
    lines.push(bytes.subarray(start));
    start = bytes.length;
  }
  return { lines, rest: bytes.subarray(start) };
}

type Line = { readonly timeMs: number; readonly text: string };

/**
 * Puts lines together. Every frame starts with a timestamp, also those that carry on a
 * line which the engine had to cut; and it cuts by bytes, also through a character.
 */
export async function* readLogLines(frames: AsyncIterable<LogFrame>): AsyncGenerator<LogLine> {
  const open = new Map<LogLine["stream"], Line>();
  const decoders = { stdout: new StringDecoder(), stderr: new StringDecoder() };
  for await (const { stream, payload } of frames) {
    const { timeMs, bytes } = splitTimestamp(payload);
    const before = open.get(stream);
    // The driver `local` of older engines leaves the end of the line out of its last piece.
    const isLast = bytes.at(-1) === 10 || (before !== undefined && bytes.length < pieceBytes);
    const text = joined(before?.text ?? "", decoders[stream][isLast ? "end" : "write"](bytes));
    const line = { timeMs: before?.timeMs ?? timeMs, text };
    if (!isLast && text.length < maxLineBytes) {
      open.set(stream, line);
      continue;
    }
    open.delete(stream);
    yield { stream, timeMs: line.timeMs, text: text.replace(/\r?\n$/, "") };
  }
  for (const [stream, { timeMs, text }] of open)
    yield { stream, timeMs, text: text + decoders[stream].end() };
}

/** `json-file` stores a U+FFFD for each byte of a character that it cuts: they stand for one. */
function joined(start: string, rest: string): string {
  if (!start.endsWith("\ufffd") || !rest.startsWith("\ufffd")) return start + rest;
  return start.replace(/\ufffd{1,3}$/, "") + rest.replace(/^\ufffd{1,3}/, "\ufffd");
}

function splitTimestamp(payload: Buffer): { readonly timeMs: number; readonly bytes: Buffer } {
  const space = payload.indexOf(32);
  const timeMs = Date.parse(payload.toString("latin1", 0, space));
  if (Number.isNaN(timeMs)) return { timeMs: 0, bytes: payload };
  return { timeMs, bytes: payload.subarray(space + 1) };
}
