// Must come before @peculiar/x509, whose dependency injection needs it.
import "reflect-metadata";
import { createPrivateKey, webcrypto } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import tls from "node:tls";
import * as x509 from "@peculiar/x509";
import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import type { ClusterKey } from "../../src/transport/io/pki/cluster-key.ts";
import {
  type Credentials,
  createClusterCredentials,
} from "../../src/transport/io/pki/credentials.ts";
import { toTrustAnchor } from "../../src/transport/io/pki/trust-anchor.ts";
import { issueCredentials } from "./real-nodes.ts";

const self = nodeId("n1");
const yearMs = 365 * 86_400_000;
const signing = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/** Performs a mutual TLS handshake, as two proxies with these credentials would. */
async function handshake(
  { tlsKeyPem: key, tlsCertificatePem }: Credentials,
  { caPem, ca = toTrustAnchor(caPem) }: { readonly caPem: string; readonly ca?: string },
): Promise<"trusted" | "refused"> {
  const identity = { key, cert: `${tlsCertificatePem}\n${caPem}`, ca } as const;
  const server = tls.createServer(
    { ...identity, requestCert: true, rejectUnauthorized: false },
    (socket) => socket.on("error", () => undefined).end(String(socket.authorized)),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const client = tls.connect({ ...identity, port, checkServerIdentity: () => undefined });
  try {
    const [reply] = await once(client, "data");
    return String(reply) === "true" ? "trusted" : "refused";
  } catch {
    return "refused";
  } finally {
    client.destroy();
    server.close();
  }
}

/** Creates a CA with limited validity, as older clusters derived from their first node's clock. */
async function datedAuthority(
  from: number,
  until: number,
): Promise<{ caPem: string } & ClusterKey> {
  const keys = await webcrypto.subtle.generateKey(signing, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: "CN=skein cluster c1",
    notBefore: new Date(Date.UTC(from, 5, 1)),
    notAfter: new Date(Date.UTC(until, 5, 1)),
    keys,
    signingAlgorithm: signing,
    extensions: [new x509.BasicConstraintsExtension(true, 0, true)],
  });
  const key = Buffer.from(await webcrypto.subtle.exportKey("pkcs8", keys.privateKey));
  const caKeyPem = createPrivateKey({ key, format: "der", type: "pkcs8" })
    .export({ format: "pem", type: "pkcs8" })
    .toString();
  return { caPem: certificate.toString("pem"), caKeyPem, clusterKeyPem: "" };
}

t.test("certificates issued by a clock that was ahead are trusted immediately", async (t) => {
  for (const aheadMs of [8 * 3_600_000, 3 * yearMs]) {
    const cluster = await createClusterCredentials({
      clusterId: "c1",
      self,
      nowMs: Date.now() + aheadMs,
    });
    t.equal(await handshake(cluster, cluster), "trusted");
    t.equal(await handshake(cluster, { caPem: cluster.caPem, ca: cluster.caPem }), "trusted");
  }
});

t.test(
  "a cluster created with a clock in the past works once its certificates are renewed",
  async (t) => {
    const cluster = await createClusterCredentials({ clusterId: "c1", self, nowMs: 0 });
    t.equal(await handshake(cluster, cluster), "refused");
    t.equal(await handshake(await issueCredentials(cluster, self), cluster), "trusted");
  },
);

t.test("a trust anchor is matched by name and key, regardless of its dates", async (t) => {
  const cluster = await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() });
  for (const [from, until] of [
    [2040, 2048],
    [1990, 2010],
    [2049, 2069],
    [2051, 2071],
  ] as const) {
    const authority = await datedAuthority(from, until);
    const { caPem } = authority;
    const member = await issueCredentials(
      { ...cluster, ...authority, clusterKeyPem: cluster.clusterKeyPem },
      self,
    );
    t.equal(
      await handshake(member, { caPem, ca: caPem }),
      "refused",
      "the unmodified CA is out of date",
    );
    t.equal(await handshake(member, { caPem }), "trusted", `${from} to ${until}`);
    t.equal(
      await handshake(cluster, { caPem }),
      "refused",
      "signed by another CA with the same name",
    );
  }
});
