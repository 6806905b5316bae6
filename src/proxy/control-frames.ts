import { Packr } from "msgpackr";
import { z } from "zod";
import { encodeFrame, type FrameFormat, FrameReader } from "../lib/frames.ts";
import type { ControlRequest, ControlResponse } from "./control-protocol.ts";

/**
 * Framing of the control socket: length-prefixed msgpack maps. A response echoes the request id.
 */
const format: FrameFormat = {
  lengthBytes: 4,
  limit: {
    // A hot restart sends a flat table: about 300 bytes a task, and 120 for each further route.
    maxBytes: 128 * 2 ** 20,
    error: (length) =>
      new Error(
        `A control frame of ${length} bytes exceeds the size limit. Check that the daemon and its proxy run the same version.`,
      ),
  },
};

/** The envelope of requests and responses. The body is validated separately. */
export const controlFrameSchema = z.object({ id: z.number().int(), body: z.unknown() });

const packr = new Packr({ useRecords: false });

export function encodeControlFrame(frame: {
  readonly id: number;
  readonly body: ControlRequest | ControlResponse;
}): Buffer {
  return encodeFrame(format, packr.pack(frame));
}

/** Splits a byte stream into control frames. Throws on malformed input. */
export class ControlFrameReader {
  readonly #reader = new FrameReader(format);

  /** Returns the frames that `chunk` completes. */
  push(chunk: Buffer): readonly z.infer<typeof controlFrameSchema>[] {
    return this.#reader
      .push(chunk)
      .map(({ payload }) => controlFrameSchema.parse(packr.unpack(payload)));
  }
}
