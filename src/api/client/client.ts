// Typed client for the HTTP API, independent of the transport.

import type { BlobRef, Bytes } from "../../lib/blob-ref.ts";
import type { Abortable } from "../../lib/index.ts";
import type { ExecStream } from "../contract/exec/link.ts";
import { blobsPath, maxRequestBytes } from "../contract/http.ts";
import { ApiError, isProblem, parseProblem, problemStatus } from "../contract/problem.ts";
import type { RouteEndpoint } from "../contract/route-contract.ts";
import type {
  PlainRouteName,
  RouteInput,
  RouteName,
  RouteResponse,
  StreamRouteName,
} from "../contract/routes.ts";

/** Sends requests to a daemon. Throws a CodedError `unreachable` if no daemon responds. */
export interface ApiTransport {
  /** The daemon sees a client on its Unix socket, but the client's files are on another host. */
  readonly isTunnelled?: boolean;
  /** Returns the host in use, as it was written in `--host` or the context. */
  readonly currentHost?: () => string | undefined;
  /** Returns the short-lived token in use, if the transport renews its own. */
  readonly currentCredential?: () =>
    | { readonly token: string; readonly renewAtMs: number }
    | undefined;
  send(request: {
    readonly method: string;
    /** Includes the query string. */
    readonly path: string;
    /** JSON text, or the bytes of a blob. */
    readonly body: string | Bytes | undefined;
    /** The media type of a text body, if it is not plain JSON. */
    readonly contentType?: string;
    /** The proof of a token, on a connection that has none. A voter needs it to open a Secret. */
    readonly proof?: string | undefined;
    readonly signal: AbortSignal;
    /** Limits the request to the viewer role, whatever the connection allows. */
    readonly isAsViewer?: boolean;
    /** Called once the request has been written. */
    readonly onSent: () => void;
  }): Promise<TransportResponse>;
  /** Opens a stream for an exec session. @throws ApiError if the daemon refuses it. */
  openExecStream?(options: Abortable): Promise<ExecStream>;
}

/** A raw response. Read the body once, as either `lines` or `bytes`. */
export type TransportResponse = {
  readonly status: number;
  readonly lines: AsyncIterable<string>;
  /** The `Retry-After` header. */
  readonly retryAfterSeconds?: number | undefined;
  /** The `Warning` headers. */
  readonly warnings?: readonly string[] | undefined;
  /** Absent if the transport supports only text. */
  readonly bytes?: AsyncIterable<Uint8Array>;
};

type CallOptions<Name extends RouteName> = Partial<RouteInput<Name>> &
  Abortable & {
    /**
     * Returns the response as it was sent. Loading the first schema takes a fifth of a command's
     * time. Only for callers that read fields which every daemon with this route sends.
     */
    readonly skipValidation?: boolean;
  };

/** Response length, in characters, from which compiling the schema makes validation faster. */
const jitThresholdLength = 100_000;

/** A response does not match its schema. */
export class ResponseError extends ApiError {}

export type ResponseParser = {
  parse(document: unknown, options?: { readonly jitless: boolean }): unknown;
};

type RouteIndex = {
  readonly endpoints: Readonly<Record<RouteName, RouteEndpoint>>;
  /** Without it, responses are not validated. The dashboard omits it to stay free of zod. */
  readonly loadContract?: (name: RouteName) => Promise<{ readonly response: ResponseParser }>;
};

const passThroughParser: ResponseParser = { parse: (document) => document };

/** The API as typed functions. `createApiClient` builds one that validates responses. */
export class ApiClient {
  readonly transport: ApiTransport;
  readonly #routes: RouteIndex;

  constructor(transport: ApiTransport, routes: RouteIndex) {
    this.transport = transport;
    this.#routes = routes;
  }

  /** A client on the same connection that returns responses as they were sent, and loads no schema. */
  withoutValidation(): ApiClient {
    return new ApiClient(this.transport, { endpoints: this.#routes.endpoints });
  }

  /** @throws ApiError with the problem's code, or what the transport throws. */
  async call<Name extends PlainRouteName>(
    name: Name,
    options: CallOptions<Name>,
  ): Promise<RouteResponse<Name>> {
    const { lines, schema } = await this.#open(name, options);
    const text = await joinLines(lines);
    const jitless = text.length < jitThresholdLength;
    return schema.parse(JSON.parse(text), { jitless }) as RouteResponse<Name>;
  }

  /** Yields documents until the server ends the stream or `signal` aborts. */
  async *stream<Name extends StreamRouteName>(
    name: Name,
    options: CallOptions<Name>,
  ): AsyncIterable<RouteResponse<Name>> {
    const { lines, schema } = await this.#open(name, options);
    for await (const line of lines) {
      if (line === "") continue;
      const document: unknown = JSON.parse(line);
      if (isProblem(document)) throw parseProblem(0, line);
      yield schema.parse(document) as RouteResponse<Name>;
    }
  }

  /** Opens a stream for an exec session. @throws ApiError, or the transport's error. */
  async openExecStream(options: Abortable): Promise<ExecStream> {
    const stream = await this.transport.openExecStream?.(options);
    if (stream === undefined)
      throw new ApiError(
        "internal",
        "This transport does not support exec sessions. Use one that implements openExecStream.",
      );
    return stream;
  }

  /** Uploads a blob to the connected node, which verifies it. */
  async upload(blob: BlobRef, body: Bytes, { signal }: Abortable): Promise<void> {
    await joinLines((await this.#sendBlobRequest(blob, { method: "PUT", body, signal })).lines);
  }

  /** Downloads a blob that any node of the cluster holds. */
  async *download(blob: BlobRef, { signal }: Abortable): AsyncIterable<Uint8Array> {
    const { bytes } = await this.#sendBlobRequest(blob, { method: "GET", body: undefined, signal });
    if (bytes === undefined)
      throw new ApiError(
        "internal",
        "This transport does not support binary responses. Use a socket, TLS or SSH transport.",
      );
    yield* bytes;
  }

  async #sendBlobRequest(
    { digest, size }: BlobRef,
    request: Omit<Parameters<ApiTransport["send"]>[0], "path" | "onSent">,
  ): Promise<TransportResponse> {
    const path = buildPath(`${blobsPath}/:digest`, { digest }, { size });
    const response = await this.transport.send({ ...request, path, onSent: () => undefined });
    if (response.status !== 200)
      throw parseProblem(response.status, await joinLines(response.lines));
    return response;
  }

  async #open<Name extends RouteName>(
    name: Name,
    { params, query, body, signal, skipValidation = false }: CallOptions<Name>,
  ): Promise<{ readonly lines: AsyncIterable<string>; readonly schema: ResponseParser }> {
    const { method, path } = this.#routes.endpoints[name];
    const text = body === undefined ? undefined : JSON.stringify(body);
    // The daemon closes the connection on an oversized body, which would look like an outage.
    const size = text === undefined ? 0 : new TextEncoder().encode(text).byteLength;
    if (size > maxRequestBytes) {
      throw new ApiError(
        "too_large",
        `The request is too large: ${size} bytes, and the limit is ${maxRequestBytes}. Split it into several projects.`,
      );
    }
    let loading: Promise<{ readonly response: ResponseParser }> | undefined;
    const loadSchema = async () => {
      if (skipValidation) return passThroughParser;
      loading ??= this.#routes.loadContract?.(name);
      return (await loading)?.response ?? passThroughParser;
    };
    const { status, lines } = await this.transport.send({
      method,
      path: buildPath(path, params ?? {}, query ?? {}),
      body: text,
      signal,
      // Load the schema while the daemon works, so that it adds no latency.
      onSent: () => void loadSchema().catch(() => undefined),
    });
    if (status >= 200 && status < 300 && status !== problemStatus.queued) {
      return { lines, schema: await loadSchema() };
    }
    throw parseProblem(status, await joinLines(lines));
  }
}

function buildPath(pattern: string, params: object, query: object): string {
  const values = new Map<string, unknown>(Object.entries(params));
  const path = pattern.replace(/:(\w+)/g, (_, name: string) => {
    const value = values.get(name);
    // Reachable only from untyped callers.
    if (value === undefined)
      throw new ApiError("invalid", `${pattern} needs params.${name}. Add it to the request.`);
    return encodeURIComponent(String(value));
  });
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined);
  if (pairs.length === 0) return path;
  return `${path}?${pairs.map(([key, value]) => `${key}=${encodeURIComponent(String(value))}`).join("&")}`;
}

async function joinLines(lines: AsyncIterable<string>): Promise<string> {
  return (await Array.fromAsync(lines)).join("\n");
}
