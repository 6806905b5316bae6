// Echoes requests after its version: HTTP/1 and WebSocket on port 80, h2c on port 81.
import { createServer } from "node:http";
import { createServer as createH2cServer } from "node:http2";
import { WebSocketServer } from "ws";

const page = `<script type="module">
const body = "x".repeat(300000);
const post = async () => (await (await fetch("/", { method: "POST", body })).text()).endsWith(body);
const whole = (await Promise.all(Array.from({ length: 50 }, post))).filter(Boolean).length;
const socket = new WebSocket("/");
let received;
socket.onopen = () => socket.send("how");
socket.onmessage = ({ data }) => { received = data; socket.close(1000); };
const [{ nextHopProtocol }] = performance.getEntriesByType("navigation");
socket.onclose = ({ code }) => console.log(["seen:", nextHopProtocol, whole, received, code].join(" "));
</script>`;

function echo(request, response) {
  response.setHeader("Content-Type", "text/html");
  response.write(request.url === "/page" ? page : `${process.env.VERSION} `);
  request.pipe(response);
}

createH2cServer(echo).listen(81);
const server = createServer(echo).listen(80);
const sockets = new WebSocketServer({ server }).on("connection", (socket, { rawHeaders }) => {
  // Header names are lower-case only if the request arrived over HTTP/2.
  const how = rawHeaders.includes("sec-websocket-version") ? "stream" : "upgrade";
  socket.on("error", () => undefined);
  socket.on("message", (data) =>
    socket.send(`${data}` === "how" ? how : `${process.env.VERSION} ${data}`),
  );
});
// Ask clients to close first, since a close frame would lose the messages in flight.
process.on("SIGTERM", () => {
  for (const socket of sockets.clients) socket.send("leave");
  sockets.close(() => process.exit());
});
