// Typed client for the HTTP API, independent of the transport.

import type { Abortable } from "../../lib/index.ts";
import type { Bytes, Piece } from "../../lib/piece.ts";
import type { ConsoleStream } from "../contract/console/link.ts";
import { maxRequestBytes, piecesPath } from "../contract/http.ts";
import { ApiError, isProblem, problemFrom, problemStatus } from "../contract/problem.ts";
import type { Endpoint } from "../contract/route-contract.ts";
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
  send(request: {
    readonly method: string;
    /** Includes the query string. */
    readonly path: string;
    /** JSON text, or the bytes of a blob. */
    readonly body: string | Bytes | undefined;
    readonly signal: AbortSignal;
    /** Limits the request to the viewer role, whatever the connection allows. */
    readonly isAsViewer?: boolean;
    /** Called once the request has been written. */
    readonly onSent: () => void;
  }): Promise<Answer>;
  /** Opens a stream for an exec session. @throws ApiError if the daemon refuses it. */
  openConsole?(options: Abortable): Promise<ConsoleStream>;
}

/** A raw response. Read the body once, as either `lines` or `bytes`. */
export type Answer = {
  readonly status: number;
  readonly lines: AsyncIterable<string>;
  /** Absent if the transport supports only text. */
  readonly bytes?: AsyncIterable<Uint8Array>;
};

type Wanted<Name extends RouteName> = Partial<RouteInput<Name>> & Abortable;

/** Response length, in characters, from which compiling the schema makes validation faster. */
const worthCompilingFor = 100_000;

type Check = { parse(document: unknown, how?: { readonly jitless: boolean }): unknown };

type RouteIndex = {
  readonly endpoints: Readonly<Record<RouteName, Endpoint>>;
  /** Without it, responses are not validated. The dashboard omits it to stay free of zod. */
  readonly loadContract?: (name: RouteName) => Promise<{ readonly response: Check }>;
};

const unchecked: Check = { parse: (document) => document };

/** The API as typed functions. `createApiClient` builds one that validates responses. */
export class ApiClient {
  readonly transport: ApiTransport;
  readonly #routes: RouteIndex;

  constructor(transport: ApiTransport, routes: RouteIndex) {
    this.transport = transport;
    this.#routes = routes;
  }

  /** @throws ApiError with the problem's code, or what the transport throws. */
  async call<Name extends PlainRouteName>(
    name: Name,
    wanted: Wanted<Name>,
  ): Promise<RouteResponse<Name>> {
    const { lines, schema } = await this.#open(name, wanted);
    const text = await joined(lines);
    const jitless = text.length < worthCompilingFor;
    return schema.parse(JSON.parse(text), { jitless }) as RouteResponse<Name>;
  }

  /** Yields documents until the server ends the stream or `signal` aborts. */
  async *stream<Name extends StreamRouteName>(
    name: Name,
    wanted: Wanted<Name>,
  ): AsyncIterable<RouteResponse<Name>> {
    const { lines, schema } = await this.#open(name, wanted);
    for await (const line of lines) {
      if (line === "") continue;
      const document: unknown = JSON.parse(line);
      if (isProblem(document)) throw problemFrom(0, line);
      yield schema.parse(document) as RouteResponse<Name>;
    }
  }

  /** Opens a stream for an exec session. @throws ApiError, or the transport's error. */
  async openConsole(options: Abortable): Promise<ConsoleStream> {
    const stream = await this.transport.openConsole?.(options);
    if (stream === undefined)
      throw new ApiError("internal", "This transport does not support exec sessions.");
    return stream;
  }

  /** Uploads a blob to the connected node, which verifies it. */
  async upload(piece: Piece, body: Bytes, { signal }: Abortable): Promise<void> {
    await joined((await this.#carry(piece, { method: "PUT", body, signal })).lines);
  }

  /** Downloads a blob that any node of the cluster holds. */
  async *download(piece: Piece, { signal }: Abortable): AsyncIterable<Uint8Array> {
    const { bytes } = await this.#carry(piece, { method: "GET", body: undefined, signal });
    if (bytes === undefined)
      throw new ApiError("internal", "This transport does not support binary responses.");
    yield* bytes;
  }

  async #carry(
    { digest, size }: Piece,
    request: Omit<Parameters<ApiTransport["send"]>[0], "path" | "onSent">,
  ): Promise<Answer> {
    const path = pathOf(`${piecesPath}/:digest`, { digest }, { size });
    const answer = await this.transport.send({ ...request, path, onSent: () => undefined });
    if (answer.status !== 200) throw problemFrom(answer.status, await joined(answer.lines));
    return answer;
  }

  async #open<Name extends RouteName>(
    name: Name,
    { params, query, body, signal }: Wanted<Name>,
  ): Promise<{ readonly lines: AsyncIterable<string>; readonly schema: Check }> {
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
    let loading: Promise<{ readonly response: Check }> | undefined;
    const loadSchema = async () => {
      loading ??= this.#routes.loadContract?.(name);
      return (await loading)?.response ?? unchecked;
    };
    const { status, lines } = await this.transport.send({
      method,
      path: pathOf(path, params ?? {}, query ?? {}),
      body: text,
      signal,
      // Load the schema while the daemon works, so that it adds no latency.
      onSent: () => void loadSchema().catch(() => undefined),
    });
    if (status >= 200 && status < 300 && status !== problemStatus.queued) {
      return { lines, schema: await loadSchema() };
    }
    throw problemFrom(status, await joined(lines));
  }
}

function pathOf(pattern: string, params: object, query: object): string {
  const values = new Map<string, unknown>(Object.entries(params));
  const path = pattern.replace(/:(\w+)/g, (_, name: string) => {
    const value = values.get(name);
    // Reachable only from untyped callers.
    if (value === undefined) throw new ApiError("invalid", `${pattern} needs params.${name}.`);
    return encodeURIComponent(String(value));
  });
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined);
  if (pairs.length === 0) return path;
  return `${path}?${pairs.map(([key, value]) => `${key}=${encodeURIComponent(String(value))}`).join("&")}`;
}

async function joined(lines: AsyncIterable<string>): Promise<string> {
  const parts: string[] = [];
  for await (const line of lines) parts.push(line);
  return parts.join("\n");
}
