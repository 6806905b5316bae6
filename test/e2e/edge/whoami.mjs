// Tells each client, also of a WebSocket, the identity and address headers of its request.
import { createServer } from "node:http";
import { WebSocketServer } from "ws";

function describe({ headers }) {
  const names = Object.keys(headers).filter((name) =>
    /auth.request|forwarded.for|real.ip/.test(name),
  );
  return names
    .sort()
    .map((name) => headers[name])
    .join(" ");
}

const server = createServer((request, response) => response.end(describe(request))).listen(80);
new WebSocketServer({ server }).on("connection", (socket, request) => {
  socket.on("error", () => undefined).send(describe(request));
});
