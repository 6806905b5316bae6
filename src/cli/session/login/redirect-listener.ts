// The server on loopback to which a provider sends the browser back (RFC 8252).

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { codeOf } from "../../../lib/index.ts";

/** Some providers compare the port of a redirect URI too, so another is only the second choice. */
export const redirectPort = 7949;

const host = "127.0.0.1";
const path = "/callback";

type RedirectOptions = {
  /** Any program or web page can send a request to the port, but only the provider knows this. */
  readonly state: string;
  /** Returns where the browser should try again, or undefined if this redirect is the last. */
  readonly findRetry: (redirect: URL) => URL | undefined;
  readonly port?: number;
};

export function formatRedirectUri(port: number): string {
  return `http://${host}:${port}${path}`;
}

export async function listenForRedirect({
  state,
  findRetry,
  port = redirectPort,
}: RedirectOptions) {
  const server = createServer();
  try {
    await once(server.listen(port, host), "listening");
  } catch (error) {
    if (codeOf(error) !== "EADDRINUSE") throw error;
    await once(server.listen(0, host), "listening");
  }
  const { port: boundPort } = server.address() as AddressInfo;
  const uri = formatRedirectUri(boundPort);
  const received = Promise.withResolvers<URL>();
  server.on("request", (request, response) => {
    response.setHeader("content-type", "text/plain; charset=utf-8");
    response.setHeader("cache-control", "no-store");
    response.setHeader("connection", "close");
    const redirect = new URL(uri);
    redirect.search = URL.parse(request.url ?? "", uri)?.search ?? "";
    if (redirect.searchParams.get("state") !== state) {
      response
        .writeHead(400)
        .end("This page is of another sign-in. Open the URL in the terminal.\n");
      return;
    }
    const retry = findRetry(redirect);
    if (retry !== undefined) {
      response.writeHead(303, { location: retry.href }).end();
      return;
    }
    response.once("close", () => received.resolve(redirect));
    response.end("You can close this page. The terminal shows the result of the sign-in.\n");
  });
  return {
    port: boundPort,
    received: received.promise,
    [Symbol.dispose]: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
