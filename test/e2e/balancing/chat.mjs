// Usage: chat.mjs ADDRESS HOST. Sends 100 Socket.IO messages over the default transports, without
// retries. The last ones wait for EOF on stdin. Prints each responder or error.
import { once } from "node:events";
import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { io } from "socket.io-client";

const [address, host] = process.argv.slice(2);
const released = once(process.stdin.resume(), "end");
const agent = new Agent({
  lookup: (_host, _options, found) => found(null, [{ address, family: 4 }]),
});
// Return cookies, as a browser does.
const socket = io(`http://${host}`, { withCredentials: true, agent });
const responses = [];
socket.on("connect_error", (error) => responses.push(String(error)));
let inFlight;
socket.on("leave", async () => {
  await inFlight;
  socket.disconnect().connect();
});
for (let i = 0; i < 100; i += 1) {
  if (i === 1) process.stdout.write("\n");
  if (i === 95) await released;
  inFlight = socket.timeout(20_000).emitWithAck("say").catch(String);
  responses.push(await inFlight);
  if (responses.some((response) => response.startsWith("Error"))) break;
  await Promise.race([sleep(400), released]);
}
socket.close();
process.stdout.write(JSON.stringify(responses));
