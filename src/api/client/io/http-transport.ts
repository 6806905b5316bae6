// HTTP transports for the API client: the local Unix socket, and TLS with a pinned CA.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { RequestOptions } from "node:https";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { http } from "../../../lib/io/http.ts";
import { lazy } from "../../../lib/lazy.ts";
import type { ExecStream } from "../../contract/exec/link.ts";
import {
  execPath,
  execProtocol,
  roleHeader,
  tokenWarningPrefix,
  userAgent,
} from "../../contract/http.ts";
import { parseProblem, RateLimitError } from "../../contract/problem.ts";
import type { ApiTransport, TransportResponse } from "../client.ts";
import { parseRetrySeconds } from "../retry-transport.ts";
import { FrameSocket } from "./frame-socket.ts";
import { pipeRequestBody, readResponseBytes, splitResponseLines } from "./http-bodies.ts";
import { isSigningSecret, signTokenProof } from "./token-proof.ts";
import { isConnectionReset, TransportError } from "./transport-error.ts";

export type HttpTransport = ApiTransport & Required<Pick<ApiTransport, "openExecStream">>;

type Connection = RequestOptions & {
  /** For the agent, to which Node passes all options of a request except `signal`. */
  readonly caller?: Abortable;
  /** Called when the request has its socket, before its head is sent. */
  readonly onSocket?: (outgoing: ClientRequest, socket: Socket) => void;
};

const defaultRemedy =
  process.platform === "linux"
    ? 'Is "skein daemon" running on this host? Use --host to select another node, as in --host ssh://HOST, or the socket in your own data directory.'
    : "Nodes run on Linux. Select one with --host or --context, or set up servers: skein node add ssh://HOST";

/** Connects to the local Unix socket. `remedy` is added to the error if no daemon responds. */
export function socketTransport(socketPath: string, remedy = defaultRemedy): HttpTransport {
  const describe = (error: Error): TransportError =>
    new TransportError("unreachable", describeSocketError(socketPath, error, remedy), {
      cause: error,
    });
  // Without `servername`, Node derives one, which costs 5 % of a command's run time.
  const connection: RequestOptions = { socketPath, servername: "" };
  return {
    send: (request) =>
      sendHttpRequest(http.request, connection, request, { where: socketPath, describe }),
    openExecStream: (options) => upgradeToExecStream(http.request, connection, options, describe),
  };
}

export function describeSocketError(socketPath: string, error: Error, remedy: string): string {
  return codeOf(error) === "EACCES"
    ? `No access to ${socketPath}. Ask root to add you to the group skein, then log in again. Or run as the daemon's user (root), or select a node with --host. After a daemon starts, group access takes a few seconds.`
    : `Cannot reach the daemon at ${socketPath} (${codeOf(error) ?? error.message}). ${remedy}`;
}

/** Connects to a node's cluster port over TLS. The token pins the cluster's CA. */
export function tlsTransport(options: {
  readonly host: string;
  readonly port: number;
  /** Without the token's id and secret, requests are anonymous. */
  readonly tokenId?: string;
  readonly secret?: string;
  /** SHA-256 of the CA's DER form, hex. */
  readonly caFingerprint: string;
  /** Called with each response, once the token is about to stop working. */
  readonly onTokenWarning?: ((text: string) => void) | undefined;
}): HttpTransport {
  const { host, port, tokenId, secret } = options;
  const where = `${host}:${port}`;
  const describe = (error: Error): TransportError =>
    error instanceof TransportError
      ? error
      : new TransportError(
          "unreachable",
          `Cannot reach the daemon at ${where} (${messageOf(error)}). Check the address, that the daemon is running, and that no firewall blocks the port.`,
          {
            cause: error,
          },
        );
  const authorize = (outgoing: ClientRequest, socket: Socket) => {
    if (tokenId === undefined || secret === undefined) return;
    const bearer = createBearerToken({ tokenId, secret }, socket as TLSSocket);
    outgoing.setHeader("authorization", `Bearer ${bearer}`);
  };
  const loadPool = lazy(() => import("./tls-pool.ts").then(({ TlsPool }) => new TlsPool(options)));
  const connectionFor = async ({ signal }: Abortable): Promise<Connection> => {
    const agent = await loadPool();
    const onSocket: Connection["onSocket"] = (outgoing, socket) => {
      if (!outgoing.hasHeader("authorization")) authorize(outgoing, socket);
      if (outgoing.reusedSocket) agent.failIfHostIsGone(outgoing);
    };
    return { host, port, agent, caller: { signal }, onSocket };
  };
  return {
    send: async (request) => {
      const connection = await connectionFor(request);
      const send = () => sendHttpRequest(http.request, connection, request, { where, describe });
      const response = await send().catch((error: unknown) => {
        // The node may have closed the connection just as it was used. Only a read can be repeated.
        const isReset = error instanceof TransportError && isConnectionReset(error.cause);
        if (request.method !== "GET" || !isReset) throw error;
        return send();
      });
      const warning = response.warnings?.find((header) => header.startsWith(tokenWarningPrefix));
      if (warning === undefined) return response;
      options.onTokenWarning?.(warning.slice(tokenWarningPrefix.length).replaceAll('"', ""));
      return { ...response, warnings: response.warnings?.filter((header) => header !== warning) };
    },
    openExecStream: async (options) =>
      await upgradeToExecStream(http.request, await connectionFor(options), options, describe),
  };
}

/** Creates a bearer credential that proves possession of the token to the connected node only. */
function createBearerToken(
  { tokenId, secret }: { readonly tokenId: string; readonly secret: string },
  socket: TLSSocket,
): string {
  // Older clusters store only a hash of the secret, so the secret itself must be sent.
  if (!isSigningSecret(secret)) return `${tokenId}.${secret}`;
  const { CN } = socket.getPeerCertificate().subject;
  return `${tokenId}.${signTokenProof(secret, { tokenId, nodeId: String(CN) })}`;
}

/** Without an agent of its own, a transport gets one connection per request. */
function startRequest(
  request: typeof http.request,
  { onSocket, agent = false, ...options }: Connection,
  writeBody: (outgoing: ClientRequest) => void,
): ClientRequest {
  const outgoing = request({ ...options, agent });
  if (onSocket === undefined) writeBody(outgoing);
  else {
    outgoing.once("socket", (socket) => {
      // A socket that is already closed has no certificate, and fails the request by itself.
      if (socket.destroyed) return;
      onSocket(outgoing, socket);
      writeBody(outgoing);
    });
  }
  return outgoing;
}

export async function sendHttpRequest(
  request: typeof http.request,
  connection: Connection,
  {
    method,
    path,
    body,
    contentType,
    proof,
    isAsViewer,
    signal,
    onSent,
  }: Parameters<ApiTransport["send"]>[0],
  {
    where,
    describe,
  }: { readonly where: string; readonly describe: (error: Error) => TransportError },
): Promise<TransportResponse> {
  const headers = {
    ...connection.headers,
    "user-agent": userAgent,
    ...(proof && { authorization: `Bearer ${proof}` }),
    ...(isAsViewer && { [roleHeader]: "viewer" }),
    ...(typeof body === "string" && {
      "content-type": contentType ?? "application/json",
      "content-length": Buffer.byteLength(body),
    }),
    // A daemon that hung up after an early refusal would break the sending before that is read.
    ...(typeof body === "object" && {
      "content-type": "application/octet-stream",
      connection: "keep-alive",
    }),
  };
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const outgoing = startRequest(
    request,
    { ...connection, method, path, headers, signal },
    (started) =>
      typeof body === "object" ? pipeRequestBody(body, started, reject) : started.end(body),
  );
  outgoing.once("response", resolve);
  outgoing.on("error", (error) => reject(signal.aborted ? signal.reason : describe(error)));
  outgoing.on("finish", onSent);
  const response = await promise;
  const bytes = readResponseBytes(response, { where, signal });
  const warnings = response.headersDistinct["warning"];
  const retryAfterSeconds = parseRetrySeconds(response.headers["retry-after"]);
  return {
    status: response.statusCode ?? 0,
    retryAfterSeconds,
    warnings,
    bytes,
    lines: splitResponseLines(bytes),
  };
}

/** Upgrades an HTTP connection to a bidirectional exec stream, which the caller then owns. */
export async function upgradeToExecStream(
  request: typeof http.request,
  connection: Connection,
  { signal }: Abortable,
  describe: (error: Error) => TransportError,
): Promise<ExecStream> {
  const headers = { ...connection.headers, connection: "Upgrade", upgrade: execProtocol };
  const { promise, resolve, reject } = Promise.withResolvers<ExecStream>();
  const outgoing = startRequest(
    request,
    { ...connection, method: "POST", path: execPath, headers },
    (started) => started.end(),
  );
  const abort = () => outgoing.destroy();
  signal.addEventListener("abort", abort, { once: true });
  outgoing.on("error", (error) => reject(signal.aborted ? signal.reason : describe(error)));
  outgoing.on("upgrade", (_, socket, head) => {
    if (head.byteLength > 0) socket.unshift(head);
    resolve(new FrameSocket(socket));
  });
  outgoing.on("response", (response) => {
    response.setEncoding("utf8");
    response.toArray().then(
      (parts) => reject(parseRefusal(response, parts.join(""))),
      (error: Error) => reject(describe(error)),
    );
  });
  return await promise.finally(() => signal.removeEventListener("abort", abort));
}

function parseRefusal({ statusCode = 0, headers }: IncomingMessage, body: string): Error {
  const problem = parseProblem(statusCode, body);
  const seconds = parseRetrySeconds(headers["retry-after"]);
  return problem.code === "busy" && seconds
    ? new RateLimitError(problem.message, seconds)
    : problem;
}
