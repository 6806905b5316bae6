import type { Socket } from "node:net";
import {
  addressAddedTarget,
  parseReadinessRequest,
  type Readiness,
  readinessPath,
  strictTarget,
} from "../../readiness.ts";
import { formatClosingResponse, formatLocalResponse } from "../http1/local-response.ts";
import { classifyTimeoutMs } from "../limits.ts";
import { linger } from "../sockets/linger.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";

export type ReadinessSource = {
  readonly readiness: (isStrict: boolean) => Readiness;
  readonly onAddressAdded: () => void;
};

const refusal = `This port accepts only TLS and libp2p, and GET ${readinessPath}. Use https:// for the API.`;

/** Answers an unencrypted connection to the cluster port, and closes it. */
export function serveReadiness(socket: Socket, source: ReadinessSource): void {
  let bytes = Buffer.alloc(0);
  const timer = setPeerTimeout(() => socket.destroy(), classifyTimeoutMs);
  const onData = (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk]);
    const request = parseReadinessRequest(bytes);
    if (request.kind === "incomplete") return;
    clearTimeout(timer);
    socket.off("data", onData);
    if (request.kind === "check") {
      if (isFromThisHost(socket) && request.target === addressAddedTarget) source.onAddressAdded();
      const readiness = source.readiness(request.target === strictTarget);
      socket.write(formatReadiness(readiness, request.method));
    } else {
      socket.write(formatClosingResponse(400, refusal));
    }
    linger(socket);
  };
  socket.once("close", () => clearTimeout(timer));
  socket.on("data", onData).resume();
}

export function isFromThisHost({ remoteAddress, localAddress }: Socket): boolean {
  return remoteAddress === localAddress;
}

function formatReadiness(readiness: Readiness, method: string): string {
  const page = { type: "text/plain", text: `${readiness}\n` };
  return formatLocalResponse(
    { status: readiness === "ready" ? 200 : 503, page },
    { keepsAlive: false, isHttp10: false, isHead: method === "HEAD" },
  );
}
