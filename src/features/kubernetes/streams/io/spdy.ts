// The server side of SPDY/3.1, as far as Kubernetes uses it. Its clients implement no
// flow control, so backpressure comes from the connection.

import { constants, createInflate, deflateRawSync, deflateSync } from "node:zlib";
import type { ExecStream } from "../../../../api/contract/exec/link.ts";
import { encodeFrame, type FrameFormat, FrameReader } from "../../../../lib/frames.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { spdyDictionary as dictionary } from "./spdy-dictionary.ts";

export type SpdyFrame =
  | { readonly kind: "open"; readonly id: number; readonly headers: ReadonlyMap<string, string> }
  | { readonly kind: "data"; readonly id: number; readonly bytes: Buffer; readonly isLast: boolean }
  | { readonly kind: "reset" | "ping"; readonly id: number };

const maxFrameBytes = 2 ** 20;
const maxHeaderBytes = 16 * 1024;
/** The control bit and the protocol version. */
const controlPrefix = 0x8003_0000;
const controlTypes = { synStream: 1, synReply: 2, rstStream: 3, ping: 6, headers: 8 } as const;
const finFlag = 1;

/** A stream id or control type, one byte of flags, and the length. */
const frameFormat: FrameFormat = {
  lengthOffset: 5,
  lengthBytes: 3,
  limit: {
    maxBytes: maxFrameBytes,
    error: (length) => new Error(`A SPDY frame of ${length} bytes is too large.`),
  },
};

/** Reads a client's frames, accepting each of its streams and answering its pings. */
export async function* serveSpdy(
  stream: ExecStream,
  options: Abortable,
): AsyncGenerator<SpdyFrame, undefined> {
  let lastId = 0;
  for await (const frame of readSpdyFrames(stream.frames())) {
    if (frame.kind === "open") {
      if (frame.id <= lastId) throw new Error(`Stream ${frame.id} is out of order.`);
      await stream.send(encodeReply(frame.id, lastId === 0), options);
      lastId = frame.id;
    }
    if (frame.kind === "ping") await stream.send(encodePing(frame.id), options);
    else yield frame;
  }
}

/** Throws at the first malformed frame. Skips the types that Kubernetes does not use. */
export async function* readSpdyFrames(chunks: AsyncIterable<Uint8Array>): AsyncIterable<SpdyFrame> {
  const reader = new FrameReader(frameFormat);
  using decoder = new HeaderDecoder();
  for await (const chunk of chunks) {
    for (const { header, payload } of reader.push(chunk)) {
      const word = header.readUInt32BE();
      if (word < 2 ** 31) {
        yield {
          kind: "data",
          id: word,
          bytes: payload,
          isLast: (header.readUInt8(4) & finFlag) !== 0,
        };
        continue;
      }
      const [type, id] = [word - controlPrefix, payload.readUInt32BE()];
      if (type < 0 || type > 0xffff) throw new Error("The client does not speak SPDY version 3.");
      if (type === controlTypes.synStream)
        yield { kind: "open", id, headers: await decoder.decode(payload.subarray(10)) };
      else if (type === controlTypes.headers) await decoder.decode(payload.subarray(4));
      else if (type === controlTypes.rstStream) yield { kind: "reset", id };
      else if (type === controlTypes.ping) yield { kind: "ping", id };
    }
  }
}

/** All header blocks of a connection form one zlib stream. */
class HeaderDecoder implements Disposable {
  readonly #inflate = createInflate({ dictionary, flush: constants.Z_SYNC_FLUSH });

  async decode(compressed: Buffer): Promise<ReadonlyMap<string, string>> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    let block = Buffer.alloc(0);
    const read = () => {
      block = Buffer.concat([block, this.#inflate.read() ?? Buffer.alloc(0)]);
      if (block.length > maxHeaderBytes) reject(new Error("A SPDY header block is too large."));
    };
    this.#inflate.on("readable", read).on("error", reject).write(compressed, resolve);
    await promise;
    read();
    this.#inflate.off("readable", read).off("error", reject);
    const fields = new FrameReader({ lengthBytes: 4 })
      .push(block.subarray(4))
      .map(({ payload }) => payload.toString());
    if (fields.length !== 2 * block.readUInt32BE())
      throw new Error("A SPDY header block is malformed.");
    return new Map(fields.flatMap((name, i) => (i % 2 === 0 ? [[name, fields[i + 1] ?? ""]] : [])));
  }

  [Symbol.dispose](): void {
    this.#inflate.on("error", () => undefined).destroy();
  }
}

export function encodeData(id: number, bytes: Uint8Array, isLast = false): Buffer {
  const frame = encodeFrame(frameFormat, bytes);
  frame.writeUInt32BE(id);
  frame.writeUInt8(isLast ? finFlag : 0, 4);
  return frame;
}

function encodePing(id: number): Buffer {
  return encodeControl(controlTypes.ping, id, Buffer.alloc(0));
}

/** Accepts a stream, without headers. The first reply of a connection starts its zlib stream. */
function encodeReply(id: number, isFirst: boolean): Buffer {
  const options = { dictionary, level: 0, finishFlush: constants.Z_SYNC_FLUSH };
  const block = (isFirst ? deflateSync : deflateRawSync)(Buffer.alloc(4), options);
  return encodeControl(controlTypes.synReply, id, block);
}

function encodeControl(type: number, id: number, rest: Buffer): Buffer {
  const payload = Buffer.concat([Buffer.alloc(4), rest]);
  payload.writeUInt32BE(id);
  return encodeData(controlPrefix + type, payload);
}
