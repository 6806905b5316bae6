// A replica that responds with "HOSTNAME VERSION" to HTTP requests and Socket.IO messages.
import { once } from "node:events";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { Server } from "socket.io";

const name = `${hostname()} ${process.env["VERSION"]}`;
const server = createServer((request, response) => {
  request.resume().on("end", () => setTimeout(() => response.end(name), 5));
});
const sockets = new Server(server.listen(80));
sockets.on("connection", (socket) => socket.on("say", (ack) => ack(name)));
// Ask clients to disconnect, since closing immediately could lose a message in flight.
process.on("SIGTERM", async () => {
  const left = [...sockets.sockets.sockets.values()].map((socket) => once(socket, "disconnect"));
  sockets.emit("leave");
  await Promise.all(left);
  await sockets.close(() => process.exit());
});
