import { constants, deflateRawSync, deflateSync } from "node:zlib";
import { encodeData } from "../../../../src/features/kubernetes/streams/io/spdy.ts";
import { spdyDictionary as dictionary } from "../../../../src/features/kubernetes/streams/io/spdy-dictionary.ts";
import { encodeFrame } from "../../../../src/lib/frames.ts";

/** The frame that opens a stream. The first one of a connection must have the id 1. */
export function synStream(id: number, headers: Record<string, string>): Buffer {
  const fields = Object.entries(headers)
    .flat()
    .map((text) => encodeFrame({ lengthBytes: 4 }, Buffer.from(text)));
  const block = Buffer.concat([Buffer.of(0, 0, 0, fields.length / 2), ...fields]);
  const flush = { finishFlush: constants.Z_SYNC_FLUSH };
  const compressed =
    id === 1 ? deflateSync(block, { dictionary, ...flush }) : deflateRawSync(block, flush);
  return encodeData(
    0x8003_0001,
    Buffer.concat([Buffer.of(0, 0, 0, id), Buffer.alloc(6), compressed]),
  );
}
