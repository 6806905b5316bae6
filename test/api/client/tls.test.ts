import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { tlsTransport } from "../../../src/api/client/io/http-transport.ts";
import { verifyTokenProof } from "../../../src/api/client/io/token-proof.ts";
import { generateTokenSecret } from "../../../src/node/pki/tokens.ts";
import { createCredentials, self, startTlsListener } from "../tls-listener.ts";

const { signal } = new AbortController();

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
    const request = { method: "GET", path: "/", body: undefined, signal, onSent: () => undefined };
    const send = async (to: typeof listener, secret = "x".repeat(32)) =>
      (await tlsTransport({ ...to, tokenId: "a1", secret }).send(request)).status;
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
    for (const value of ["1", "0"]) {
      process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = value;
      await t.rejects(send(impostor), { code: "unreachable" });
      const { caFingerprint } = listener;
      await t.rejects(send({ ...foreign, caFingerprint }), { code: "not_trusted" });
    }
    t.equal(received.length, 1, "no other server receives the token");
  },
);
