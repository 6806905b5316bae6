import type { ErrorFields } from "../../../model/reasons/codes.ts";
import type { ProblemCode } from "../problem.ts";
import type { ConsoleRequest, ConsoleSize } from "./request.ts";

/** The frames of a console and their octets, with nothing that a browser lacks. */

/** The most that one frame with input or output carries. */
export const maxConsoleChunkBytes = 64 * 1024;
export const maxMessageLength = 4_000;

/** What goes to and fro between a person's terminal and a process in a container. */
export type ConsoleFrame =
  /** The client's first one, and its only one of this kind. */
  | { readonly kind: "request"; readonly request: ConsoleRequest }
  | { readonly kind: "input"; readonly bytes: Uint8Array }
  | { readonly kind: "input_end" }
  | { readonly kind: "resize"; readonly size: ConsoleSize }
  | { readonly kind: "signal"; readonly name: string }
  /** Of both sides, that a silent console is not taken for a broken one. */
  | { readonly kind: "alive" }
  /** The process runs; everything after it is its own. */
  | { readonly kind: "ready" }
  | {
      readonly kind: "output";
      readonly stream: "stdout" | "stderr";
      readonly bytes: Uint8Array;
    }
  /** Of `connect` alone: the far end sends no more, and may still listen. */
  | { readonly kind: "output_end" }
  | ConsoleEnd;

/** The last frame of a console. */
export type ConsoleEnd =
  | { readonly kind: "exited"; readonly exitCode: number }
  /** The process goes on, without this console. */
  | { readonly kind: "detached" }
  /** It never ran, or nobody knows what became of it. */
  | (ErrorFields & {
      readonly kind: "error";
      readonly code: ProblemCode;
      readonly message: string;
      /** As shells say it: 126 for a command that cannot be run, 127 for one that is not there. */
      readonly exitCode?: number;
    });

export const octetOf = {
  request: 0x01,
  input: 0x02,
  input_end: 0x03,
  resize: 0x04,
  signal: 0x05,
  alive: 0x06,
  ready: 0x11,
  stdout: 0x12,
  stderr: 0x13,
  exited: 0x14,
  detached: 0x15,
  error: 0x16,
  output_end: 0x17,
} as const;

const utf8 = new TextEncoder();

/** One octet that says what it is, then what belongs to it. */
export function encodeConsoleFrame(frame: ConsoleFrame): Uint8Array<ArrayBuffer> {
  switch (frame.kind) {
    case "request":
      return withOctet(octetOf.request, utf8.encode(JSON.stringify(frame.request)));
    case "input":
      return withOctet(octetOf.input, frame.bytes);
    case "output":
      return withOctet(octetOf[frame.stream], frame.bytes);
    case "resize": {
      const { columns, rows } = frame.size;
      return Uint8Array.of(octetOf.resize, columns >> 8, columns & 0xff, rows >> 8, rows & 0xff);
    }
    case "signal":
      return withOctet(octetOf.signal, utf8.encode(frame.name));
    case "exited": {
      const bytes = Uint8Array.of(octetOf.exited, 0, 0, 0, 0);
      new DataView(bytes.buffer).setInt32(1, frame.exitCode);
      return bytes;
    }
    case "error": {
      const { code, message, exitCode, reason, details } = frame;
      const body = { code, message: message.slice(0, maxMessageLength), exitCode, reason, details };
      return withOctet(octetOf.error, utf8.encode(JSON.stringify(body)));
    }
    default:
      return Uint8Array.of(octetOf[frame.kind]);
  }
}

function withOctet(octet: number, body: Uint8Array): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(1 + body.byteLength);
  bytes[0] = octet;
  bytes.set(body, 1);
  return bytes;
}

/** The chunks in which a run of bytes fits into frames. */
export function* consoleChunks(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let start = 0; start < bytes.byteLength; start += maxConsoleChunkBytes) {
    yield bytes.subarray(start, start + maxConsoleChunkBytes);
  }
}
