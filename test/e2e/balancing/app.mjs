// A replica: answers "HOSTNAME VERSION", and the same to each message of Socket.IO.
import { once } from "node:events";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { Server } from "socket.io";

const name = `${hostname()} ${process.env["VERSION"]}`;
const server = createServer((request, response) => {
  request.resume().on("end", () => setTimeout(() => response.end(name), 5));
});
const sockets = new Server(server.listen(80));
sockets.on("connection", (socket) => socket.on("say", (answer) => answer(name)));
// To close at once would lose a message that crosses the close: the clients are asked to leave.
process.on("SIGTERM", async () => {
  const left = [...sockets.sockets.sockets.values()].map((socket) => once(socket, "disconnect"));
  sockets.emit("leave");
  await Promise.all(left);
  await sockets.close(() => process.exit());
});
