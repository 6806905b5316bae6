import type { ApiTransport } from "../../../api/client/client.ts";
import { parseRetrySeconds } from "../../../api/client/retry-transport.ts";
import { ApiError, keyHeader } from "../../../api/contract/index.ts";
import type { PrefetchedRequest } from "./preload.ts";

type FetchRequest = {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  readonly signal: AbortSignal;
};

/** An API transport over `fetch`, to the server that served the dashboard. */
export function fetchTransport(
  key: string,
  prefetched = new Map<string, PrefetchedRequest>(),
): ApiTransport {
  const takePrefetched = ({ method, path, signal }: FetchRequest) => {
    const entry = prefetched.get(path);
    if (method !== "GET" || entry === undefined || signal.aborted) return undefined;
    prefetched.delete(path);
    signal.addEventListener("abort", () => entry.controller.abort(), { once: true });
    return entry.response;
  };
  return {
    send: async (request) => {
      const { signal } = request;
      const pending = takePrefetched(request) ?? fetchWithKey(key, request);
      const response = await pending.catch(throwUnreachable(signal));
      const retryAfterSeconds = parseRetrySeconds(response.headers.get("retry-after"));
      return { status: response.status, retryAfterSeconds, lines: readLines(response, signal) };
    },
  };
}

export function fetchWithKey(key: string, request: FetchRequest): Promise<Response> {
  const { method, path, body, signal } = request;
  const isJson = typeof body === "string";
  return fetch(path, {
    method,
    signal,
    cache: "no-store",
    body: isJson ? body : null,
    headers: { [keyHeader]: key, ...(isJson && { "content-type": "application/json" }) },
  });
}

export function throwUnreachable(signal?: AbortSignal): (cause: unknown) => never {
  return (cause) => {
    signal?.throwIfAborted();
    throw new ApiError(
      "unreachable",
      `${location.host} is not responding. Check that the daemon or \`skein ui --web\` is still running.`,
      { cause },
    );
  };
}

async function* readLines({ body }: Response, signal: AbortSignal): AsyncIterable<string> {
  if (body === null) return;
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(throwUnreachable(signal));
      if (done) break;
      const lines = decoder.decode(value, { stream: true }).split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      yield* lines;
    }
    if (rest !== "") yield rest;
  } finally {
    reader.cancel().catch(() => undefined);
  }
}
