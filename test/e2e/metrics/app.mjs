import { createServer } from "node:http";

/** Returns 500 at /fail, and responds slowly at /slow. */
createServer(({ url }, response) => {
  response.statusCode = url === "/fail" ? 500 : 200;
  setTimeout(() => response.end(process.env.VERSION), url === "/slow" ? 300 : 0);
}).listen(Number(process.env.PORT), process.env.SKEIN_ADDRESS);
