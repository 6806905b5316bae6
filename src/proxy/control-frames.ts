import { Packr } from "msgpackr";
import { z } from "zod";
import type { ControlAnswer, ControlRequest } from "./control-protocol.ts";

/** A 4-octet big-endian length and a msgpack map. Each request has an id, which its answer repeats. */

/** A table of some 100,000 endpoints. */
export const controlFrameMaxBytes = 32 * 1024 * 1024;

/** The envelope of both directions; the body is checked by its own schema. */
export const controlFrameSchema = z.object({ id: z.number().int(), body: z.unknown() });

const packr = new Packr({ useRecords: false });

export function encodeControlFrame(frame: {
  readonly id: number;
  readonly body: ControlRequest | ControlAnswer;
}): Buffer {
  const payload = packr.pack(frame);
  const bytes = Buffer.allocUnsafe(4 + payload.length);
  bytes.writeUInt32BE(payload.length, 0);
  payload.copy(bytes, 4);
  return bytes;
}

/** Cuts a byte stream into control frames. Throws when what arrives is none. */
export class ControlFrameReader {
  #pending: Buffer[] = [];
  #pendingBytes = 0;

  /** The frames that `chunk` completes. */
  push(chunk: Buffer): readonly z.infer<typeof controlFrameSchema>[] {
    this.#pending.push(chunk);
    this.#pendingBytes += chunk.length;
    const frames: z.infer<typeof controlFrameSchema>[] = [];
    for (;;) {
      const frame = this.#take();
      if (frame === undefined) return frames;
      frames.push(controlFrameSchema.parse(packr.unpack(frame)));
    }
  }

  #take(): Buffer | undefined {
    const first = this.#pending[0];
    if (first === undefined || this.#pendingBytes < 4) return undefined;
    const head = first.length >= 4 ? first : this.#join();
    const length = head.readUInt32BE(0);
    if (length > controlFrameMaxBytes) throw new Error(`A control frame of ${length} bytes.`);
    if (this.#pendingBytes < 4 + length) return undefined;
    const all = this.#join();
    const rest = all.subarray(4 + length);
    this.#pending = rest.length > 0 ? [rest] : [];
    this.#pendingBytes = rest.length;
    return all.subarray(4, 4 + length);
  }

  #join(): Buffer {
    const all = this.#pending.length === 1 ? this.#pending[0] : undefined;
    const joined = all ?? Buffer.concat(this.#pending);
    this.#pending = [joined];
    return joined;
  }
}
