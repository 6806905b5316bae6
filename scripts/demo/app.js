// The demo's service: responds with its version and replica.
// At /web or /web-2 it forwards the request to the service or task of that name.
const http = require("node:http");

const version = process.env.VERSION ?? "?";
// A container is identified by its host name, and a plain process by its port.
const port = process.env.PORT;
const replica = port === undefined ? require("node:os").hostname() : `port ${port}`;
const server = http.createServer((request, response) => {
  const name = /^\/(web[-\d]*)$/.exec(request.url)?.[1];
  if (name === undefined) {
    response.end(`version ${version} on ${replica}\n`);
    return;
  }
  http
    .get(`http://${name}:8080/`, { agent: false }, (upstream) => upstream.pipe(response))
    .on("error", (error) => response.writeHead(502).end(error.message));
});
server.listen(Number(port ?? 8080), () => console.log(`version ${version} listens`));
// Graceful shutdown: finish the requests in flight, then exit.
process.on("SIGTERM", () => server.close(() => process.exit(0)));
