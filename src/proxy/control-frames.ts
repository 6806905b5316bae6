import { Packr } from "msgpackr";
import { z } from "zod";
import { encodeFrame, type FrameFormat, FrameReader } from "../lib/frames.ts";
import type { ControlAnswer, ControlRequest } from "./control-protocol.ts";

/** Each frame is a msgpack map. A request has an id, which its response repeats. */
const format: FrameFormat = {
  lengthBytes: 4,
  limit: {
    // A route table of some 100,000 endpoints.
    maxBytes: 32 * 2 ** 20,
    error: (length) => new Error(`A control frame of ${length} bytes.`),
  },
};

/** The envelope of both directions; the body is checked by its own schema. */
export const controlFrameSchema = z.object({ id: z.number().int(), body: z.unknown() });

const packr = new Packr({ useRecords: false });

export function encodeControlFrame(frame: {
  readonly id: number;
  readonly body: ControlRequest | ControlAnswer;
}): Buffer {
  return encodeFrame(format, packr.pack(frame));
}

/** Cuts a byte stream into control frames. Throws when what arrives is none. */
export class ControlFrameReader {
  readonly #reader = new FrameReader(format);

  /** The frames that `chunk` completes. */
  push(chunk: Buffer): readonly z.infer<typeof controlFrameSchema>[] {
    return this.#reader
      .push(chunk)
      .map(({ payload }) => controlFrameSchema.parse(packr.unpack(payload)));
  }
}
