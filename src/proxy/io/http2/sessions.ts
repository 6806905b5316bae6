import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { sessionWindowBytes } from "../limits.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";

/** Loaded by the first who speaks it: the daemon and many proxies never do. */
export function http2(): typeof import("node:http2") {
  return process.getBuiltinModule("node:http2");
}

/** The same towards clients and replicas. */
export const sessionOptions = {
  // In megabytes. It counts what waits for a slow reader, which each stream bounds by itself.
  maxSessionMemory: 64,
  // Two `Date` or `ETag` fields pass in HTTP/1 as well.
  strictSingleValueFields: false,
} as const;

export function setUp(session: Http2Session, socket: Socket): void {
  absorbErrors(session);
  session.once("connect", () => {
    if (!session.destroyed) session.setLocalWindowSize(sessionWindowBytes);
  });
  // Nothing goes on without the other side's acknowledgements.
  socket.once("end", () => socket.destroy());
}
