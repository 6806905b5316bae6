import type { ErrorFields } from "../../../model/reasons/codes.ts";
import type { ProblemCode } from "../problem.ts";
import type { ExecSessionRequest, ExecTerminalSize } from "./request.ts";

/** The frames of an exec session and their binary encoding. Also runs in browsers. */

/** Maximum payload of an input or output frame. */
export const maxExecChunkBytes = 64 * 1024;
export const maxMessageLength = 4_000;

/** A message between the client and a process in a container. */
export type ExecFrame =
  /** The client's first frame. Sent only once. */
  | { readonly kind: "request"; readonly request: ExecSessionRequest }
  | { readonly kind: "input"; readonly bytes: Uint8Array }
  | { readonly kind: "input_end" }
  | { readonly kind: "resize"; readonly size: ExecTerminalSize }
  | { readonly kind: "signal"; readonly name: string }
  /** A heartbeat, sent by both sides so that an idle session does not time out. */
  | { readonly kind: "alive" }
  /** The process has started. All later output comes from it. */
  | { readonly kind: "ready" }
  | {
      readonly kind: "output";
      readonly stream: "stdout" | "stderr";
      readonly bytes: Uint8Array;
    }
  /** Only for `connect`: the remote end has stopped sending, but may still read. */
  | { readonly kind: "output_end" }
  | ExecEndFrame;

/** The last frame of an exec session. */
export type ExecEndFrame =
  | { readonly kind: "exited"; readonly exitCode: number }
  /** The process keeps running without this session. */
  | { readonly kind: "detached" }
  /** The process never started, or its outcome is unknown. */
  | (ErrorFields & {
      readonly kind: "error";
      readonly code: ProblemCode;
      readonly message: string;
      /** As in shells: 126 if the command is not executable, 127 if it is not found. */
      readonly exitCode?: number;
    });

export const execFrameTypes = {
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

/** Encodes a frame as one type byte followed by its payload. */
export function encodeExecFrame(frame: ExecFrame): Uint8Array<ArrayBuffer> {
  switch (frame.kind) {
    case "request":
      return prependType(execFrameTypes.request, utf8.encode(JSON.stringify(frame.request)));
    case "input":
      return prependType(execFrameTypes.input, frame.bytes);
    case "output":
      return prependType(execFrameTypes[frame.stream], frame.bytes);
    case "resize": {
      const { columns, rows } = frame.size;
      return Uint8Array.of(
        execFrameTypes.resize,
        columns >> 8,
        columns & 0xff,
        rows >> 8,
        rows & 0xff,
      );
    }
    case "signal":
      return prependType(execFrameTypes.signal, utf8.encode(frame.name));
    case "exited": {
      const bytes = Uint8Array.of(execFrameTypes.exited, 0, 0, 0, 0);
      new DataView(bytes.buffer).setInt32(1, frame.exitCode);
      return bytes;
    }
    case "error": {
      const { code, message, exitCode, reason, details } = frame;
      const body = { code, message: message.slice(0, maxMessageLength), exitCode, reason, details };
      return prependType(execFrameTypes.error, utf8.encode(JSON.stringify(body)));
    }
    default:
      return Uint8Array.of(execFrameTypes[frame.kind]);
  }
}

function prependType(type: number, body: Uint8Array): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(1 + body.byteLength);
  bytes[0] = type;
  bytes.set(body, 1);
  return bytes;
}

/** Splits bytes into chunks that each fit in a frame. */
export function* splitExecChunks(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let start = 0; start < bytes.byteLength; start += maxExecChunkBytes) {
    yield bytes.subarray(start, start + maxExecChunkBytes);
  }
}
