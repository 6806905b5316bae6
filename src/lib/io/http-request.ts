// Sends one request to a URL that a user has configured.

import type { Agent, IncomingMessage } from "node:http";
import { type Abortable, raceAbort } from "../async.ts";
import { codeOf } from "../errors.ts";
import { readTextBounded } from "./bounded-stream.ts";
import { createProxyAgent, loadOutboundTrust } from "./outbound.ts";

type Request = Abortable & {
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Makes the request a POST. */
  readonly body?: string;
  readonly method?: "HEAD" | undefined;
  /** PEM. Replaces the default certificate authorities. */
  readonly ca?: string | string[] | undefined;
  /** Accepts any certificate. */
  readonly isInsecure?: boolean | undefined;
  /** For direct connections, which by default are not reused. */
  readonly agent?: Agent;
  /** Closes the connection after the response head, and returns no text. */
  readonly discardsResponse?: boolean;
};

/**
 * Follows no redirect. Errors name nothing of the URL, which may be a credential. Unlike `fetch`, it
 * takes a user and password in the URL, and keeps no second HTTP client in memory.
 */
export async function sendHttpRequest(url: string, request: Request) {
  const { discardsResponse, signal } = request;
  try {
    const response = await openHttpResponse(new URL(url), request);
    if (discardsResponse) response.destroy();
    const text = discardsResponse ? "" : await readTextBounded(response);
    return { status: response.statusCode ?? 0, headers: response.headers, text };
  } catch (error) {
    signal.throwIfAborted();
    const code = codeOf(error);
    throw code === undefined ? error : new Error(`the request failed with ${code}`);
  }
}

/** The caller reads or destroys the response. Errors are Node's own, and may name the host. */
export async function openHttpResponse(
  url: URL,
  { method, headers, body, ca, isInsecure, agent, signal }: Omit<Request, "discardsResponse">,
): Promise<IncomingMessage> {
  const isTls = url.protocol === "https:";
  const { request } = await (isTls ? import("node:https") : import("node:http"));
  if (isTls && ca === undefined) loadOutboundTrust();
  const options = {
    method: method ?? (body === undefined ? "GET" : "POST"),
    headers: { "user-agent": "skein", ...headers },
    agent: createProxyAgent(url) ?? agent ?? false,
    ca,
    ...(isInsecure && { rejectUnauthorized: false }),
    signal,
  };
  const response = new Promise<IncomingMessage>((resolve, reject) => {
    request(url, options, resolve).on("error", reject).end(body);
  });
  // Node ignores the signal while it waits for a proxy's tunnel.
  return await raceAbort(response, signal);
}
