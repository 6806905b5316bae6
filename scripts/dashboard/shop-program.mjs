// The program of every service in the sample shop: a web server with random latency and a request
// log.
import { createServer } from "node:http";

const { NAME, PORT, SKEIN_ADDRESS, DELAY_MS = "8", FAILS = "0", NEEDS } = process.env;

console.log(`starting ${NAME}`);
if (NEEDS !== undefined && process.env[NEEDS] === undefined) {
  console.error(`Error: ${NEEDS} is not set`);
  process.exit(1);
}

const server = createServer((request, response) => {
  if (request.url === "/health") return response.end();
  const ms = Math.round(Number(DELAY_MS) * (0.5 - Math.log(1 - Math.random())));
  setTimeout(() => {
    const hasFailed = Math.random() < Number(FAILS);
    if (hasFailed) console.error(`Error: the payment provider did not respond within ${ms}ms`);
    const status = hasFailed ? 502 : 200;
    console.log(`${request.method} ${request.url} ${status} ${ms}ms`);
    response.writeHead(status).end();
  }, ms);
});
server.listen(Number(PORT ?? 0), SKEIN_ADDRESS ?? "127.0.0.1", () => console.log("ready"));
process.on("SIGTERM", () => server.close(() => process.exit(0)));
