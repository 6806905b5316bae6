// The demo's service: says which replica answers, and in which version.
// At /web or /web-2 it calls that name, and passes the answer on.
const http = require("node:http");

const version = process.env.VERSION ?? "?";
// A container has a host name of its own; a plain process has a port of its own.
const port = process.env.PORT;
const replica = port === undefined ? require("node:os").hostname() : `port ${port}`;
const server = http.createServer((request, response) => {
  const name = /^\/(web[-\d]*)$/.exec(request.url)?.[1];
  if (name === undefined) {
    response.end(`version ${version} on ${replica}\n`);
    return;
  }
  http
    .get(`http://${name}:8080/`, { agent: false }, (answer) => answer.pipe(response))
    .on("error", (error) => response.writeHead(502).end(error.message));
});
server.listen(Number(port ?? 8080), () => console.log(`version ${version} listens`));
// A polite service ends what it has begun, then goes.
process.on("SIGTERM", () => server.close(() => process.exit(0)));
