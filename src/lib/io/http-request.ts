// Sends one request to a URL that a user has configured.

import type { Agent, IncomingMessage } from "node:http";
import type { Abortable } from "../async.ts";
import { codeOf } from "../errors.ts";
import { readTextBounded } from "./bounded-stream.ts";

type Request = Abortable & {
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Makes the request a POST. */
  readonly body?: string;
  /** PEM. Replaces the default certificate authorities. */
  readonly ca?: string | undefined;
  /** By default, the connection is not reused. */
  readonly agent?: Agent;
  /** Closes the connection after the response head, and returns no text. */
  readonly discardsResponse?: boolean;
};

/**
 * Follows no redirect. Errors name nothing of the URL, which may be a credential. Unlike `fetch`, it
 * takes a user and password in the URL, and keeps no second HTTP client in memory.
 */
export async function sendHttpRequest(
  url: string,
  { headers, body, ca, agent, discardsResponse, signal }: Request,
) {
  const { request } = await (/^https:/i.test(url) ? import("node:https") : import("node:http"));
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = {
        method: body === undefined ? "GET" : "POST",
        headers: { "user-agent": "skein", ...headers },
        agent: agent ?? false,
        ca,
        signal,
      };
      request(url, options, resolve).on("error", reject).end(body);
    });
    if (discardsResponse) response.destroy();
    const text = discardsResponse ? "" : await readTextBounded(response);
    return { status: response.statusCode ?? 0, headers: response.headers, text };
  } catch (error) {
    signal.throwIfAborted();
    const code = codeOf(error);
    throw code === undefined ? error : new Error(`the request failed with ${code}`);
  }
}
