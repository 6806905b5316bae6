import type { ApiTransport } from "../../../api/client/client.ts";
import { ApiError, keyHeader } from "../../../api/contract/index.ts";
import type { AskedAhead } from "./head-start.ts";

type Asked = {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  readonly signal: AbortSignal;
};

/** An API transport over `fetch`, to the server that served the dashboard. */
export function fetchTransport(key: string, ahead = new Map<string, AskedAhead>()): ApiTransport {
  const takeAhead = ({ method, path, signal }: Asked) => {
    const asked = ahead.get(path);
    if (method !== "GET" || asked === undefined || signal.aborted) return undefined;
    ahead.delete(path);
    signal.addEventListener("abort", () => asked.over.abort(), { once: true });
    return asked.answer;
  };
  return {
    send: async (request) => {
      const { signal } = request;
      const answer = takeAhead(request) ?? fetchWithKey(key, request);
      const response = await answer.catch(failure(signal));
      return { status: response.status, lines: linesOf(response, signal) };
    },
  };
}

export function fetchWithKey(key: string, request: Asked): Promise<Response> {
  const { method, path, body, signal } = request;
  const isJson = typeof body === "string";
  return fetch(path, {
    ...{ method, signal, cache: "no-store", body: isJson ? body : null },
    headers: { [keyHeader]: key, ...(isJson && { "content-type": "application/json" }) },
  });
}

function failure(signal: AbortSignal): (cause: unknown) => never {
  return (cause) => {
    signal.throwIfAborted();
    throw new ApiError("unreachable", `${location.host} is not responding.`, { cause });
  };
}

async function* linesOf({ body }: Response, signal: AbortSignal): AsyncIterable<string> {
  if (body === null) return;
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(failure(signal));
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
