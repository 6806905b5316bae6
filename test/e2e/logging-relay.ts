import { once } from "node:events";
import { createServer, type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";

/** A request and as much of its response as the client received. */
export type Exchange = {
  readonly method: string;
  readonly url: URL;
  sent: string;
  status?: number | undefined;
  type?: string | undefined;
  received: string;
};

/** Proxies a daemon's socket and records every exchange. */
export async function startLoggingRelay(path: string, socketPath: string) {
  const exchanges: Exchange[] = [];
  const record = ({ method = "", url = "" }: IncomingMessage) => {
    const exchange: Exchange = {
      method,
      url: new URL(url, "http://daemon"),
      sent: "",
      received: "",
    };
    exchanges.push(exchange);
    return exchange;
  };
  const server = createServer((incoming, reply) => {
    const exchange = record(incoming);
    const { method, url, headers } = incoming;
    const outgoing = request(
      { socketPath, method, path: url, headers, agent: false },
      (response) => {
        exchange.status = response.statusCode;
        exchange.type = response.headers["content-type"]?.split(";")[0];
        response.on("data", (chunk) => {
          exchange.received += chunk;
        });
        response
          .on("error", () => undefined)
          .pipe(reply.writeHead(response.statusCode ?? 0, response.headers));
        reply.flushHeaders();
      },
    );
    outgoing.on("error", () => reply.destroy());
    // Sent in one write: the daemon may respond and close early, which would fail a second one.
    buffer(incoming).then(
      (body) => {
        exchange.sent = String(body);
        outgoing.end(body.length > 0 ? body : undefined);
      },
      () => outgoing.destroy(),
    );
    reply.on("close", () => outgoing.destroy());
  });
  server.on("upgrade", (incoming: IncomingMessage, client: Socket) => {
    const exchange = record(incoming);
    const fields = Object.entries(incoming.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    const daemon = connect(socketPath);
    daemon.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${fields.join("")}\r\n`);
    daemon.once("data", (head) => {
      exchange.status = Number(String(head).split(" ")[1]);
    });
    for (const socket of [client, daemon]) socket.on("error", () => undefined);
    client.pipe(daemon).pipe(client);
  });
  await once(server.listen(path), "listening");
  return {
    exchanges,
    [Symbol.dispose]: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
