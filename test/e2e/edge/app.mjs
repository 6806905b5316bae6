// Answers with its version and what it was sent: HTTP/1 and WebSocket on port 80, h2c on 81.
import { createServer } from "node:http";
import { createServer as createH2cServer } from "node:http2";
import { WebSocketServer } from "ws";

const page = `<script type="module">
const body = "x".repeat(300000);
const post = async () => (await (await fetch("/", { method: "POST", body })).text()).endsWith(body);
const whole = (await Promise.all(Array.from({ length: 50 }, post))).filter(Boolean).length;
const socket = new WebSocket("/");
let heard;
socket.onopen = () => socket.send("how");
socket.onmessage = ({ data }) => { heard = data; socket.close(1000); };
const [{ nextHopProtocol }] = performance.getEntriesByType("navigation");
socket.onclose = ({ code }) => console.log(["seen:", nextHopProtocol, whole, heard, code].join(" "));
</script>`;

function answer(request, response) {
  response.setHeader("Content-Type", "text/html");
  response.write(request.url === "/page" ? page : `${process.env.VERSION} `);
  request.pipe(response);
}

createH2cServer(answer).listen(81);
const server = createServer(answer).listen(80);
const sockets = new WebSocketServer({ server }).on("connection", (socket, { rawHeaders }) => {
  // Names are in lower case only where they came by HTTP/2.
  const how = rawHeaders.includes("sec-websocket-version") ? "stream" : "upgrade";
  socket.on("error", () => undefined);
  socket.on("message", (data) =>
    socket.send(`${data}` === "how" ? how : `${process.env.VERSION} ${data}`),
  );
});
// A close frame would lose the messages that cross it: the clients are asked to send theirs first.
process.on("SIGTERM", () => {
  for (const socket of sockets.clients) socket.send("leave");
  sockets.close(() => process.exit());
});
