import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createH2Server } from "node:http2";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, createServer as createTcpServer, type Server } from "node:net";
import { buffer } from "node:stream/consumers";
import t, { type Test } from "tap";
import { networkProbes } from "../../../src/agent/io/probes.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";

async function listen(t: Test, server: Server): Promise<number> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}

const address = "127.0.0.1";

t.test("http passes with a status from 200 to 399 and fails with others", async (t) => {
  const server = createServer((request, response) => {
    response.writeHead(Number(request.url?.slice(1))).end("body");
  });
  const port = await listen(t, server);
  const { signal } = new AbortController();
  for (const [status, kind] of [
    [200, "passed"],
    [302, "passed"],
    [404, "failed"],
    [500, "failed"],
  ] as const) {
    const result = await networkProbes.http(
      { address, port, path: `/${status}`, host: "localhost" },
      { signal },
    );
    t.equal(result.kind, kind, String(status));
  }
});

t.test("tcp passes on an open port and fails on a closed one", async (t) => {
  const server = createTcpServer((socket) => socket.end());
  const port = await listen(t, server);
  const { signal } = new AbortController();
  t.strictSame(await networkProbes.tcp({ address, port }, { signal }), { kind: "passed" });
  server.close();
  await once(server, "close");
  t.match(await networkProbes.tcp({ address, port }, { signal }), {
    kind: "failed",
    message: /ECONNREFUSED/,
  });
});

t.test("a probe of an unresponsive server fails when aborted", async (t) => {
  const port = await listen(
    t,
    createTcpServer((socket) => socket.unref()),
  );
  const stopping = new AbortController();
  const probing = networkProbes.http(
    { address, port, path: "/", host: "localhost" },
    { signal: stopping.signal },
  );
  stopping.abort(new Error("It took too long."));
  t.match(await probing, { kind: "failed" });
});

t.test("http sends the given Host header, and names it when the server rejects it", async (t) => {
  const server = createServer((request, response) => {
    response.writeHead(request.headers.host === "shop.example.com" ? 200 : 400).end();
  });
  const port = await listen(t, server);
  const { signal } = new AbortController();
  const probe = (host: string) =>
    networkProbes.http({ address, port, path: "/", host }, { signal });
  t.strictSame(await probe("shop.example.com"), { kind: "passed" });
  t.match(await probe("localhost"), {
    kind: "failed",
    message: /status 400\..*Host header was localhost/,
  });
});

t.test("https accepts any certificate, and sends a pod's headers", async (t) => {
  const server = createTlsServer(await (await makeAuthority()).issue(nodeId("n1")), (_, response) =>
    response.end(),
  );
  const received = once(server, "request");
  const headers = [{ name: "Host", value: "shop.test" }];
  const target = { address, port: await listen(t, server), path: "/", host: address, headers };
  t.same(await networkProbes.http({ ...target, isTls: true }, new AbortController()), {
    kind: "passed",
  });
  t.match((await received)[0].headers, { host: "shop.test", "user-agent": /^kube-probe/ });
});

t.test("grpc passes only if the named service is serving", async (t) => {
  const abort = new AbortController();
  const long = "a".repeat(200);
  const statuses = new Map([
    ["00000000020a00", "01"],
    [`00000000cb0ac801${"61".repeat(200)}`, "01"],
    ["00000000030a0161", "02"],
  ]);
  const server = createH2Server(async (request, response) => {
    const body = await buffer(request);
    if (body.includes("hangs")) return abort.abort();
    const status = statuses.get(body.toString("hex"));
    if (status === undefined) return void response.writeHead(200, { "grpc-status": "5" }).end();
    response.addTrailers({ "grpc-status": "0" });
    response.end(Buffer.from(`000000000208${status}`, "hex"));
  });
  const port = await listen(t, server);
  const check = (service: string, options = abort) =>
    networkProbes.grpc?.({ address, port, service }, options);
  for (const service of ["", long]) t.same(await check(service), { kind: "passed" });
  t.match(await check("a"), { message: "not serving" });
  t.match(await check("unknown"), { message: "status is 5" });
  t.match(await check("hangs"), { message: "aborted" });
  server.close();
  await once(server, "close");
  t.match(await check("", new AbortController()), { message: "ECONNREFUSED" });
});

t.test("a pod's probe follows redirects to its own host, and no others", async (t) => {
  let requests = 0;
  const failingPort = await listen(
    t,
    createServer((_, response) => response.writeHead(500).end()),
  );
  const server = createServer(({ url = "" }, response) => {
    requests += 1;
    const location = url === "/loop" ? url : url.split("?to=")[1];
    if (location) response.writeHead(302, { location }).end();
    else response.writeHead(Number(url.slice(1))).end();
  });
  const port = await listen(t, server);
  const { signal } = new AbortController();
  // A pod knows itself by another address than the node does.
  const podAddress = "127.0.0.2";
  const probe = (path: string, followsRedirects = true) =>
    networkProbes.http(
      { address, port, path, host: `${podAddress}:${port}`, followsRedirects },
      { signal },
    );

  t.has(await probe("/loop"), { kind: "failed", message: "GET /loop was redirected 10 times." });
  t.equal(requests, 10);
  t.has(await probe("/?to=/200"), { kind: "passed" });
  t.has(await probe("/?to=404"), { details: { httpStatus: 404 } });
  t.has(await probe(`/?to=http://${podAddress}:${failingPort}/`), { details: { httpStatus: 500 } });
  t.has(await probe(`/?to=//localhost:${failingPort}/`), { kind: "passed" }, "another host");
  t.has(await probe("/302"), { kind: "passed" }, "no location");
  t.has(await probe("/?to=/404", false), { kind: "passed" }, "a Compose health check");
});
