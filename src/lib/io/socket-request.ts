import { text } from "node:stream/consumers";
import type { Abortable } from "../async.ts";
import { http } from "./http.ts";

type SocketRequest = Abortable & {
  readonly method: "GET" | "POST" | "PUT";
  readonly path: string;
  readonly body?: string;
};

/**
 * Sends an HTTP request over a Unix socket and returns the body. Rejects for a status of 300 or
 * more.
 */
export function requestOverSocket(
  socketPath: string,
  { body, ...request }: SocketRequest,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const outgoing = http.request({ ...request, socketPath, agent: false }, (response) => {
      const { statusCode = 0 } = response;
      text(response).then((content) => {
        if (statusCode < 300) resolve(content);
        else reject(new Error(`${socketPath} returned status ${statusCode}: ${content.trim()}`));
      }, reject);
    });
    outgoing.on("error", reject).end(body);
  });
}
