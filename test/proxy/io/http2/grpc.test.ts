import { randomBytes } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import t from "tap";
import {
  authority,
  local,
  remote,
  startProxyHarness,
  tunnelTarget,
} from "../../fixtures/harness.ts";
import { hostRoute, startTlsHarness } from "../../fixtures/tls-harness.ts";

type Call = grpc.ServerDuplexStream<Buffer, Buffer>;

const identity = (bytes: Buffer) => bytes;
const calls = new EventEmitter();
const nextCall = async (): Promise<Call> => (await once(calls, "call"))[0];

async function startServer(name: string) {
  const server = new grpc.Server();
  const unary: grpc.handleUnaryCall<Buffer, Buffer> = ({ request, metadata }, callback) => {
    if (`${request}` === "fail") callback({ code: grpc.status.NOT_FOUND, details: "não há\n☺" });
    else callback(null, request.length > 0 ? request : Buffer.from(name), metadata);
  };
  server.register("/t.T/Unary", unary, identity, identity, "unary");
  server.register(
    "/t.T/Stream",
    (call: Call) => calls.emit("call", call),
    identity,
    identity,
    "bidi",
  );
  const port = await promisify(server.bindAsync).call(
    server,
    "127.0.0.1:0",
    grpc.ServerCredentials.createInsecure(),
  );
  t.teardown(() => server.forceShutdown());
  return { server, port };
}

const [near, far] = [await startServer("near"), await startServer("far")];
const owner = await startProxyHarness(t, "n2");
await owner.route({ local: [tunnelTarget("far", far.port)] });
const elsewhere = hostRoute("a.test", remote("far", "n2", owner.configuration.edgePort));
// The route does not declare h2c.
const harness = await startTlsHarness(t, [elsewhere]);

function createClient(port: number, credentials: grpc.ChannelCredentials): grpc.Client {
  const client = new grpc.Client(`ipv4:127.0.0.1:${port}`, credentials, {
    "grpc.default_authority": "a.test",
    "grpc.ssl_target_name_override": "a.test",
    "grpc.enable_http_proxy": 0,
    "grpc.enable_retries": 0,
  });
  t.teardown(() => client.close());
  return client;
}

const secure = createClient(harness.port, grpc.credentials.createSsl(Buffer.from(authority.pem)));
const plain = createClient(harness.configuration.httpPort, grpc.credentials.createInsecure());

async function unary(
  request: string | Buffer,
  { client = secure, path = "/t.T/Unary", metadata = new grpc.Metadata() } = {},
) {
  const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
  const call = client.makeUnaryRequest(
    path,
    identity,
    identity,
    Buffer.from(request),
    metadata,
    (_error, response) => resolve(response),
  );
  const status: grpc.StatusObject = (await once(call, "status"))[0];
  return { ...status, response: await promise };
}

function stream(options: grpc.CallOptions = {}) {
  const call = secure.makeBidiStreamRequest("/t.T/Stream", identity, identity, options);
  call.on("error", () => undefined);
  return { call, status: new Promise<grpc.StatusObject>((resolve) => call.on("status", resolve)) };
}

t.test("unary calls, metadata and errors pass through, with and without TLS", async (t) => {
  const large = randomBytes(1_000_000);
  const metadata = new grpc.Metadata();
  metadata.add("mark-bin", Buffer.of(0, 255));
  for (const client of [secure, plain]) {
    const result = await unary(large, { client, metadata });
    t.ok(result.response?.equals(large));
    t.strictSame(
      result.metadata.get("mark-bin"),
      [Buffer.of(0, 255)],
      "metadata returns as a trailer",
    );
    t.has(await unary("fail", { client }), { code: grpc.status.NOT_FOUND, details: "não há\n☺" });
    t.has(await unary("", { client, path: "/t.T/None" }), { code: grpc.status.UNIMPLEMENTED });
  }
});

t.test("both directions of a stream send and end independently", async (t) => {
  const { call, status } = stream();
  const served = await nextCall();
  served.write(Buffer.from("first"));
  t.equal(`${await once(call, "data")}`, "first");
  call.end(Buffer.from("second"));
  t.equal(`${await Promise.all([once(served, "data"), once(served, "end")])}`, "second,");
  const messages = Array.from({ length: 200 }, (_, i) => `${i}`);
  for (const message of messages) served.write(Buffer.from(message));
  served.end();
  t.strictSame((await call.toArray()).map(String), messages);
  t.has(await status, { code: grpc.status.OK });

  const unfinished = stream();
  (await nextCall()).end();
  t.has(await unfinished.status, { code: grpc.status.OK }, "the server may end before the client");
});

t.test("cancellation and deadlines reach the replica", async (t) => {
  const { call } = stream({ deadline: Date.now() + 3_600_000 });
  const served = await nextCall();
  t.ok(Number.isFinite(Number(served.getDeadline())));
  call.cancel();
  await once(served, "cancelled");
  t.has(await stream({ deadline: Date.now() + 100 }).status, {
    code: grpc.status.DEADLINE_EXCEEDED,
  });
  t.has(await unary(""), { code: grpc.status.OK });
});

t.test("the calls of one channel are balanced, and a stream outlives its route", async (t) => {
  const { call } = stream();
  const served = await nextCall();
  await harness.route({
    hostRoutes: [hostRoute("a.test", local("a", near.port), local("b", far.port))],
  });
  const names = new Set<string>();
  for (let i = 0; i < 20; i += 1) names.add(`${(await unary("")).response}`);
  t.strictSame([...names].sort(), ["far", "near"]);
  served.write(Buffer.from("still"));
  served.end();
  t.equal(`${await call.toArray()}`, "still");
});

t.test("a dying or missing replica gives UNAVAILABLE", async (t) => {
  await harness.route({ hostRoutes: [elsewhere] });
  const { call, status } = stream();
  (await nextCall()).write(Buffer.from("begun"));
  await once(call, "data");
  far.server.forceShutdown();
  t.match(await status, { code: grpc.status.UNAVAILABLE, details: /shop\/web/ });
  await harness.route({ hostRoutes: [hostRoute("a.test")] });
  t.has(await unary(""), { code: grpc.status.UNAVAILABLE });
});
