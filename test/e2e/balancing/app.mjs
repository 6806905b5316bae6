// A replica: answers "HOSTNAME VERSION", and the same to each message of Socket.IO.
import { createServer } from "node:http";
import { hostname } from "node:os";
import { Server } from "socket.io";

const name = `${hostname()} ${process.env["VERSION"]}`;
const server = createServer((request, response) => {
  request.resume().on("end", () => setTimeout(() => response.end(name), 5));
});
const sockets = new Server(server.listen(80));
sockets.on("connection", (socket) => socket.on("say", (answer) => answer(name)));
process.on("SIGTERM", () => sockets.close(() => process.exit()));
