// Serves `pods/proxy` and `services/proxy`: one HTTP request through a forwarded port.

import type { IncomingMessage, RequestOptions } from "node:http";
import type { Duplex } from "node:stream";
import { connect as connectTls } from "node:tls";
import type { OpenExecSession } from "../../../../api/server/io/exec-endpoint.ts";
import { messageOf } from "../../../../lib/index.ts";
import { http } from "../../../../lib/io/http.ts";
import type { HeaderFields, Operation, Reply } from "../../api/request.ts";
import { StatusError } from "../../status.ts";
import { checkSessionAccess } from "../container.ts";
import { findProxyTarget } from "../proxy-target.ts";
import { openPortSocket } from "./port-connection.ts";
import { rewriteLinks, rewriteRedirect } from "./proxy-links.ts";

const identityHeader =
  /^(?:authorization|cookie|forwarded|(?:proxy|impersonate|sec-websocket|x-forwarded|x-remote)-.*)$/;
/** Includes Accept-Encoding, since the links of a compressed page cannot be rewritten. */
const hopByHopHeader =
  /^(?:connection|keep-alive|te|trailer|transfer-encoding|upgrade|expect|accept-encoding)$/;

/** Other headers of a response, such as cookies and CORS, would speak for the API's origin. */
const contentHeaders = [
  "accept-ranges",
  "allow",
  "content-disposition",
  "content-encoding",
  "content-language",
  "content-range",
  "etag",
  "last-modified",
  "retry-after",
];

export async function serveProxy(operation: Operation, open: OpenExecSession): Promise<Reply> {
  const { caller, method, proxied } = operation;
  const { task, scheme, host, port } = await findProxyTarget(operation);
  checkSessionAccess(operation, task);
  if (proxied === undefined || operation.upgrade)
    throw new StatusError(
      "BadRequest",
      "The proxy takes plain HTTP requests for .../NAME/proxy/PATH. For a WebSocket, use kubectl port-forward.",
    );
  const prefix = `/${operation.path.join("/")}`;
  const path = proxied.url.startsWith("/") ? proxied.url : `/${proxied.url}`;
  const url = new URL(`${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}${path}`);
  const body = await operation.body();
  const headers = {
    ...filterRequestHeaders(proxied.headers),
    ...(body.length > 0 && { "content-length": body.length }),
    host: url.host,
    "x-forwarded-uri": prefix + url.pathname,
  };
  const createConnection = (): Duplex => {
    const socket = openPortSocket((channel) =>
      open({ kind: "connect", taskId: task.id, stdin: true, port }, channel, caller),
    );
    // The session identifies the pod, whose certificate no known authority has signed.
    return scheme === "https" ? connectTls({ socket, rejectUnauthorized: false }) : socket;
  };
  const options = { method, path, headers, createConnection, signal: caller.signal };
  const response = await sendRequest(options, body).catch((error: unknown) => {
    const message = `No response from port ${port} of ${operation.name}: ${messageOf(error)}`;
    throw new StatusError("ServiceUnavailable", message);
  });
  return toReply(response, url, prefix);
}

function filterRequestHeaders(headers: HeaderFields): HeaderFields {
  const connectionOptions = `${headers["connection"] ?? ""}`
    .toLowerCase()
    .split(",")
    .map((name) => name.trim());
  const isForwarded = (name: string) =>
    !identityHeader.test(name) && !hopByHopHeader.test(name) && !connectionOptions.includes(name);
  return Object.fromEntries(Object.entries(headers).filter(([name]) => isForwarded(name)));
}

function sendRequest(options: RequestOptions, body: Uint8Array): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    http
      .request(options, resolve)
      .on("error", reject)
      .on("close", () => reject(new Error("The pod closed the connection.")))
      .end(body);
  });
}

function toReply(response: IncomingMessage, requested: URL, prefix: string): Reply {
  const { statusCode: status = 200, headers } = response;
  const { location, "content-type": contentType = "application/octet-stream" } = headers;
  const isWholePage =
    /^text\/html\b/i.test(contentType) && !headers["content-encoding"] && !headers["content-range"];
  const isRedirect = location !== undefined && status >= 300 && status < 400;
  async function* stream() {
    yield "";
    yield* isWholePage ? rewriteLinks(response, prefix) : response;
  }
  return {
    status,
    contentType,
    headers: {
      ...Object.fromEntries(contentHeaders.map((name) => [name, headers[name]])),
      "content-length": isWholePage ? undefined : headers["content-length"],
      location: isRedirect ? rewriteRedirect(location, requested, prefix) : location,
      // Behind `kubectl proxy`, a script or form could otherwise use the API with the user's rights.
      "content-security-policy": "sandbox allow-downloads",
    },
    body: stream(),
  };
}
