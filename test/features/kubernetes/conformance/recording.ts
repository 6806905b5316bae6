// Answers of the real server, kept for the tests that run without it.

import { readFileSync, writeFileSync } from "node:fs";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import type { Document } from "../harness.ts";
import type { Summary } from "./compare.ts";
import type { Sequence } from "./sequences.ts";

export type Recording = {
  readonly exchanges: { sequence: Sequence; expected: Summary[] }[];
  /** Each sample as JSON, and as protobuf in base64. */
  readonly encodings: { object: Document; protobuf: string }[];
};

const file = new URL("recording.json.br", import.meta.url);

export function writeRecording(recording: Recording): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9 };
  writeFileSync(file, brotliCompressSync(JSON.stringify(recording), { params }));
}

export function readRecording(): Recording {
  return JSON.parse(brotliDecompressSync(readFileSync(file)).toString());
}

export function readEncodings(): { object: Document; bytes: Buffer }[] {
  return readRecording().encodings.map(({ object, protobuf }) => ({
    object,
    bytes: Buffer.from(protobuf, "base64"),
  }));
}
