// A client for the gRPC health checking protocol, whose two messages have one field each.

import { once } from "node:events";
import { connect, type IncomingHttpHeaders } from "node:http2";
import type { HealthProbeResult, Probes } from "../index.ts";

/** A compression flag and a 32-bit length precede each message. */
const prefixBytes = 5;
const maxResponseBytes = 1_024;
/** Field 1, `status`, with the value `SERVING`. */
const serving = Buffer.from([0x08, 0x01]);

export async function probeGrpc(
  { address, port, service }: Parameters<NonNullable<Probes["grpc"]>>[0],
  signal: AbortSignal,
): Promise<HealthProbeResult> {
  // The stream gets the session's errors too.
  const session = connect(`http://${address}:${port}`).on("error", () => undefined);
  try {
    const headers = {
      ":method": "POST",
      ":path": "/grpc.health.v1.Health/Check",
      "content-type": "application/grpc",
      te: "trailers",
    };
    const stream = session.request(headers, { signal }).end(encodeRequest(service));
    const metadata: IncomingHttpHeaders = {};
    let body = Buffer.alloc(0);
    // An error may come in the headers, without trailers.
    for (const event of ["response", "trailers"])
      stream.on(event, (fields) => Object.assign(metadata, fields));
    stream.on("data", (chunk: Buffer) => {
      body = Buffer.concat([body, chunk]).subarray(0, maxResponseBytes);
    });
    await once(stream, "close");
    const status = metadata["grpc-status"] ?? "missing";
    if (status !== "0")
      return { kind: "failed", message: `The health check's gRPC status is ${status}.` };
    if (body.indexOf(serving, prefixBytes) === prefixBytes) return { kind: "passed" };
    return { kind: "failed", message: "The gRPC service is not serving." };
  } finally {
    session.destroy();
  }
}

/** Encodes field 1, `service`, whose length is a varint. */
function encodeRequest(service: string): Buffer {
  const name = Buffer.from(service);
  const tagAndLength = [0x0a];
  let rest = name.length;
  for (; rest > 0x7f; rest >>= 7) tagAndLength.push((rest & 0x7f) | 0x80);
  const frame = Buffer.concat([
    Buffer.alloc(prefixBytes),
    Buffer.from([...tagAndLength, rest]),
    name,
  ]);
  frame.writeUInt32BE(frame.length - prefixBytes, 1);
  return frame;
}
