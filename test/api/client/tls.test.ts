import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect, createServer as createTcpServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import t, { type Test } from "tap";
import { type HttpTransport, tlsTransport } from "../../../src/api/client/io/http-transport.ts";
import { verifyTokenProof } from "../../../src/api/client/io/token-proof.ts";
import { generateTokenSecret } from "../../../src/node/pki/tokens.ts";
import { createCredentials, self, startTlsListener } from "../tls-listener.ts";

const { signal } = new AbortController();

async function statusOf(transport: HttpTransport, method = "GET"): Promise<number> {
  const request = { method, path: "/", body: undefined, signal, onSent: () => undefined };
  const { status, lines } = await transport.send(request);
  await Array.fromAsync(lines);
  return status;
}

/** A node behind a relay, which closes the connections that `isDropped` selects by their number. */
async function startNode(t: Test, isDropped = (_: number) => false) {
  const directory = mkdtempSync(join(tmpdir(), "skein-tls-"));
  const socketPath = join(directory, "api.sock");
  const seen = { connections: 0, requests: [] as string[], resets: 0 };
  const api = createServer(({ method = "", socket }, response) => {
    seen.requests.push(method);
    if (seen.resets === 0) return void response.end("{}");
    seen.resets -= 1;
    socket.destroy();
  });
  await once(api.listen(socketPath), "listening");
  const node = await startTlsListener(t, await createCredentials("c1"), socketPath);
  const relay = createTcpServer((socket) => {
    seen.connections += 1;
    if (isDropped(seen.connections)) socket.destroy();
    else pipeline(socket, connect(node.port, node.host), socket, () => socket.destroy());
  });
  await once(relay.listen(0, node.host), "listening");
  t.teardown(() => {
    relay.close();
    api.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  const { port } = relay.address() as AddressInfo;
  return { seen, transport: tlsTransport({ ...node, port, tokenId: "a1", secret: "s" }) };
}

t.test("a handshake that the node cuts off is repeated, and a write is sent once", async (t) => {
  // The second connection fetches the CA.
  const { seen, transport } = await startNode(t, (nth) => [1, 3, 4].includes(nth));
  t.equal(await statusOf(transport, "POST"), 200);
  t.strictSame(seen.requests, ["POST"]);
});

t.test("handshakes that keep failing are reported, and do not spoil the transport", async (t) => {
  const { transport } = await startNode(t, (nth) => nth <= 6);
  await t.rejects(statusOf(transport), { code: "unreachable", message: /handshake, 6 times/ });
  t.equal(await statusOf(transport), 200);
});

t.test("requests share a connection, and only a read is repeated if that breaks", async (t) => {
  const { seen, transport } = await startNode(t);
  for (const method of ["GET", "POST", "GET"]) await statusOf(transport, method);
  t.equal(seen.connections, 2, "one for the CA, and one for all requests");
  seen.resets = 1;
  t.equal(await statusOf(transport), 200);
  seen.resets = 1;
  await t.rejects(statusOf(transport, "POST"), { code: "unreachable" });
  t.strictSame(seen.requests.slice(3), ["GET", "GET", "POST"]);
});

t.test(
  "the TLS transport trusts only the token's CA, even with NODE_TLS_REJECT_UNAUTHORIZED=0",
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), "skein-tls-"));
    t.teardown(() => rmSync(directory, { recursive: true }));
    const socketPath = join(directory, "api.sock");
    const received: (string | undefined)[] = [];
    const api = createServer(({ headers }, response) => {
      received.push(headers.authorization);
      response.end("{}");
    });
    await new Promise<void>((resolve) => api.listen(socketPath, resolve));
    t.teardown(() => api.close());
    const own = await createCredentials("c1");
    const other = await createCredentials("c1");
    const listener = await startTlsListener(t, own, socketPath);
    const send = (to: typeof listener, secret = "x".repeat(32)) =>
      statusOf(tlsTransport({ ...to, tokenId: "a1", secret }));
    t.equal(await send(listener), 200);
    t.strictSame(received, [`Bearer a1.${"x".repeat(32)}`], "a legacy secret is sent as is");

    const { secret, stored } = generateTokenSecret({ isKey: true });
    t.equal(await send(listener, secret), 200);
    const proof = received.pop()?.slice("Bearer a1.".length) ?? "";
    t.ok(
      verifyTokenProof(stored.publicKey ?? "", { tokenId: "a1", nodeId: self }, proof),
      "a key is sent only as a proof",
    );

    // Presents the pinned CA and names it as its issuer, but the signature is not the CA's.
    const der = Buffer.from(new X509Certificate(own.tlsCertificatePem).raw);
    const tlsCertificatePem = new X509Certificate(der.fill(0, der.length - 8)).toString();
    const impostor = await startTlsListener(t, { ...own, tlsCertificatePem }, socketPath);
    const foreign = await startTlsListener(t, other, socketPath);
    const before = process.env["NODE_TLS_REJECT_UNAUTHORIZED"];
    t.teardown(() => {
      if (before === undefined) delete process.env["NODE_TLS_REJECT_UNAUTHORIZED"];
      else process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = before;
    });
    // Node warns about the value 0, which this case sets on purpose.
    t.capture(process, "emitWarning");
    for (const value of ["1", "0"]) {
      process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = value;
      await t.rejects(send(impostor), { code: "unreachable" });
      const { caFingerprint } = listener;
      await t.rejects(send({ ...foreign, caFingerprint }), { code: "not_trusted" });
    }
    t.equal(received.length, 1, "no other server receives the token");
  },
);
