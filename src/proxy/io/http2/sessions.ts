// Session options and setup shared by the HTTP/2 server and the h2c client.

import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { sessionWindowBytes } from "../limits.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";

/** Loads `node:http2` lazily, since the daemon and many proxies never need it. */
export function http2(): typeof import("node:http2") {
  return process.getBuiltinModule("node:http2");
}

export const sessionOptions = {
  // In megabytes. It includes output for slow readers, which each stream already limits.
  maxSessionMemory: 64,
  // Duplicate `Date` or `ETag` fields are allowed, as in HTTP/1.
  strictSingleValueFields: false,
} as const;

export function setUpHttp2Session(session: Http2Session, socket: Socket): void {
  absorbErrors(session);
  session.once("connect", () => {
    if (!session.destroyed) session.setLocalWindowSize(sessionWindowBytes);
  });
  // A half-closed session cannot progress, since it needs the peer's acknowledgements.
  socket.once("end", () => socket.destroy());
}
