// chat.mjs ADDRESS HOST: 100 messages of Socket.IO with its default transports, none sent twice.
// The last ones wait for the end of standard input. Prints who answered each, or the error.
import { once } from "node:events";
import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { io } from "socket.io-client";

const [address, host] = process.argv.slice(2);
const released = once(process.stdin.resume(), "end");
const agent = new Agent({
  lookup: (_host, _options, found) => found(null, [{ address, family: 4 }]),
});
// As a browser does, it sends cookies back.
const socket = io(`http://${host}`, { withCredentials: true, agent });
const answers = [];
socket.on("connect_error", (error) => answers.push(String(error)));
let asking;
socket.on("leave", async () => {
  await asking;
  socket.disconnect().connect();
});
for (let i = 0; i < 100; i += 1) {
  if (i === 1) process.stdout.write("\n");
  if (i === 95) await released;
  asking = socket.timeout(20_000).emitWithAck("say").catch(String);
  answers.push(await asking);
  if (answers.some((answer) => answer.startsWith("Error"))) break;
  await Promise.race([sleep(400), released]);
}
socket.close();
process.stdout.write(JSON.stringify(answers));
