import { once } from "node:events";
import { connect } from "node:net";
import { createServer } from "node:tls";
import type { Test } from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { caFingerprint, createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";

export const self = nodeId("n1");

/** Creates the credentials of a new cluster's first node. */
export async function createCredentials(clusterId: string) {
  return await createClusterCredentials({ clusterId, self, nowMs: Date.now() });
}

type Keys = Awaited<ReturnType<typeof createCredentials>>;

/** Stands in for the cluster port: terminates TLS and forwards to the API socket. */
export async function startTlsListener(t: Test, keys: Keys, apiSocketPath: string) {
  const { tlsKeyPem: key, tlsCertificatePem, caPem } = keys;
  const pem = { key, cert: `${tlsCertificatePem}\n${caPem}`, ca: caPem };
  const server = createServer({ ...pem, minVersion: "TLSv1.3" }, (socket) => {
    const api = connect(apiSocketPath);
    for (const each of [socket, api]) each.on("error", () => undefined);
    socket.pipe(api).pipe(socket);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("expected a TCP address");
  return { host: "127.0.0.1", port: address.port, caFingerprint: caFingerprint(caPem) };
}
