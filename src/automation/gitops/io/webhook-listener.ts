// The server to which this node's proxy sends the webhooks that arrive on ingress hosts.
// It is separate from the API's servers, so no path can lead from an ingress host to the API.

import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type Cell, type Logger, messageOf } from "../../../lib/index.ts";
import { http } from "../../../lib/io/http.ts";

type Options = {
  /** Returns false if the request is no webhook. */
  readonly handleWebhook: (request: IncomingMessage, response: ServerResponse) => Promise<boolean>;
  /** Holds the loopback port while the server listens. */
  readonly webhookPort: Cell<number | undefined>;
  readonly logger: Logger;
};

const maxConnections = 256;

export async function listenForWebhooks({
  handleWebhook,
  webhookPort,
  logger,
}: Options): Promise<AsyncDisposable> {
  const server = http.createServer(async (request, response) => {
    // The proxy cannot retry a POST that it has sent on a connection that was just timing out.
    response.setHeader("connection", "close");
    try {
      if (!(await handleWebhook(request, response)))
        response.writeHead(405, { allow: "POST" }).end();
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "cannot handle a webhook");
      response.destroy();
    }
  });
  server.maxConnections = maxConnections;
  await once(server.listen(0, "127.0.0.1"), "listening");
  server.on("error", (error) =>
    logger.warn({ error: messageOf(error) }, "cannot accept a webhook"),
  );
  webhookPort.set((server.address() as AddressInfo).port);
  return {
    async [Symbol.asyncDispose]() {
      webhookPort.set(undefined);
      server.close().closeAllConnections();
      await once(server, "close");
    },
  };
}
