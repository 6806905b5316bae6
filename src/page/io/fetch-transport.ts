import { ApiError, type ApiTransport, keyHeader } from "../../api/index.ts";

/** The API of the server that the page came from. */
export function fetchTransport(key: string): ApiTransport {
  return {
    send: async ({ method, path, body, signal }) => {
      const isJson = typeof body === "string";
      const response = await fetch(path, {
        ...{ method, signal, cache: "no-store", body: isJson ? body : null },
        headers: { [keyHeader]: key, ...(isJson && { "content-type": "application/json" }) },
      }).catch(failure(signal));
      return { status: response.status, lines: linesOf(response, signal) };
    },
  };
}

function failure(signal: AbortSignal): (cause: unknown) => never {
  return (cause) => {
    signal.throwIfAborted();
    throw new ApiError("unreachable", `${location.host} does not answer.`, { cause });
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
