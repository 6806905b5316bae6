// HTTP transports for the API client: the local Unix socket, and TLS with a pinned CA.

import type { IncomingMessage } from "node:http";
import type { RequestOptions } from "node:https";
import type { ConnectionOptions, DetailedPeerCertificate, TLSSocket } from "node:tls";
import { type Abortable, codeOf, messageOf, raceAbort } from "../../../lib/index.ts";
import { http } from "../../../lib/io/http.ts";
import { serverNameOfCa } from "../../../lib/server-names.ts";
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
import { TransportError } from "./transport-error.ts";

export type HttpTransport = ApiTransport & Required<Pick<ApiTransport, "openExecStream">>;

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
  readonly tokenId: string;
  readonly secret: string;
  /** SHA-256 of the CA's DER form, hex. */
  readonly caFingerprint: string;
  /** Called with each response, once the token is about to stop working. */
  readonly onTokenWarning?: ((text: string) => void) | undefined;
}): HttpTransport {
  const { host, port } = options;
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
  const servername = serverNameOfCa(options.caFingerprint);
  let ca: Promise<string> | undefined;
  const openConnection = async (signal: AbortSignal): Promise<RequestOptions> => {
    ca ??= fetchPinnedCa(options, signal);
    try {
      const socket = await connectTls({ host, port, servername, ca: await ca }, signal);
      const authorization = `Bearer ${createBearerToken(options, socket)}`;
      return { host, port, createConnection: () => socket, headers: { authorization } };
    } catch (error) {
      throw signal.aborted ? signal.reason : describe(error as Error);
    }
  };
  return {
    send: async (request) => {
      const connection = await openConnection(request.signal);
      const response = await sendHttpRequest(http.request, connection, request, {
        where,
        describe,
      });
      const warning = response.warnings?.find((header) => header.startsWith(tokenWarningPrefix));
      if (warning === undefined) return response;
      options.onTokenWarning?.(warning.slice(tokenWarningPrefix.length).replaceAll('"', ""));
      return { ...response, warnings: response.warnings?.filter((header) => header !== warning) };
    },
    openExecStream: async (options) =>
      await upgradeToExecStream(
        http.request,
        await openConnection(options.signal),
        options,
        describe,
      ),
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

/** Connects to a node whose certificate is signed by the cluster's CA. */
export async function connectTls(
  target: Pick<ConnectionOptions, "host" | "port" | "servername" | "ca">,
  signal: AbortSignal,
): Promise<TLSSocket> {
  const { connect } = process.getBuiltinModule("node:tls");
  const socket = connect({
    ...target,
    ALPNProtocols: ["http/1.1"],
    // Explicit, so that no environment variable can switch the check off.
    rejectUnauthorized: true,
    // Accept any node of the cluster.
    checkServerIdentity: () => undefined,
  });
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  socket.once("secureConnect", resolve);
  socket.once("error", reject);
  try {
    await raceAbort(promise, signal);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    socket.off("error", reject);
  }
}

const connectTimeoutMs = 5_000;

/**
 * Fetches the CA certificate from the server's chain and accepts it only if it has the pinned
 * fingerprint. The connection that follows verifies the server's certificate against it.
 */
async function fetchPinnedCa(
  { host, port, caFingerprint }: Parameters<typeof tlsTransport>[0],
  signal: AbortSignal,
): Promise<string> {
  const { connect } = process.getBuiltinModule("node:tls");
  const socket = connect({
    host,
    port,
    servername: serverNameOfCa(caFingerprint),
    ALPNProtocols: ["http/1.1"],
    rejectUnauthorized: false,
    timeout: connectTimeoutMs,
  });
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  socket.on("error", reject);
  socket.on("timeout", () => reject(new Error("no response within 5 s")));
  socket.on("secureConnect", () => {
    for (const certificate of collectChain(socket.getPeerCertificate(true))) {
      const fingerprint = certificate.fingerprint256.replaceAll(":", "").toLowerCase();
      if (fingerprint === caFingerprint.toLowerCase()) resolve(encodePem(certificate.raw));
    }
    reject(
      new TransportError(
        "not_trusted",
        `${host}:${port} does not belong to the cluster that the token is for. Check the address and SKEIN_TOKEN. If the cluster key was rotated, ask an admin for a new token.`,
      ),
    );
  });
  return await raceAbort(promise, signal).finally(() => socket.destroy());
}

function collectChain(first: DetailedPeerCertificate): readonly DetailedPeerCertificate[] {
  const chain: DetailedPeerCertificate[] = [];
  let next: DetailedPeerCertificate | undefined = first;
  while (next?.raw !== undefined && !chain.includes(next) && chain.length < 8) {
    chain.push(next);
    next = next.issuerCertificate;
  }
  return chain;
}

function encodePem(der: Buffer): string {
  const lines = der.toString("base64").match(/.{1,64}/g) ?? [];
  return `-----BEGIN CERTIFICATE-----\n${lines.join("\n")}\n-----END CERTIFICATE-----\n`;
}

/** One request per connection, unless the transport brings its own socket or agent. */
function agentOptions({ createConnection, agent = false }: RequestOptions): RequestOptions {
  return createConnection === undefined ? { agent } : {};
}

export async function sendHttpRequest(
  request: typeof http.request,
  connection: RequestOptions,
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
  const outgoing = request(
    { ...connection, method, path, headers, signal, ...agentOptions(connection) },
    resolve,
  );
  outgoing.on("error", (error) => reject(signal.aborted ? signal.reason : describe(error)));
  outgoing.on("finish", onSent);
  if (typeof body === "object") pipeRequestBody(body, outgoing, reject);
  else outgoing.end(body);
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
  connection: RequestOptions,
  { signal }: Abortable,
  describe: (error: Error) => TransportError,
): Promise<ExecStream> {
  const headers = { ...connection.headers, connection: "Upgrade", upgrade: execProtocol };
  const { promise, resolve, reject } = Promise.withResolvers<ExecStream>();
  const outgoing = request({
    ...connection,
    method: "POST",
    path: execPath,
    headers,
    ...agentOptions(connection),
  });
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
  outgoing.end();
  return await promise.finally(() => signal.removeEventListener("abort", abort));
}

function parseRefusal({ statusCode = 0, headers }: IncomingMessage, body: string): Error {
  const problem = parseProblem(statusCode, body);
  const seconds = parseRetrySeconds(headers["retry-after"]);
  return problem.code === "busy" && seconds
    ? new RateLimitError(problem.message, seconds)
    : problem;
}
