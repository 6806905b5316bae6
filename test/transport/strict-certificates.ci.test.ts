// Python 3.13 verifies certificates in OpenSSL's strict mode.

import "reflect-metadata";
import { spawnSync } from "node:child_process";
import { KeyObject, webcrypto } from "node:crypto";
import * as x509 from "@peculiar/x509";
import t, { type Test } from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { lacksHost } from "../../src/transport/io/pki/certificate-hosts.ts";
import {
  createClusterCredentials,
  generateTlsKey,
  issueNodeCertificates,
} from "../../src/transport/io/pki/credentials.ts";

const self = nodeId("n1");
const nowMs = Date.now();
const addresses = ["192.0.2.1", "2001:db8::1", "::1", "2001:db8:1:2:3:4:5:6"];
const hosts = [...addresses, "n1.example.com", "*.example.com"];
const cluster = await createClusterCredentials({ clusterId: "c1", self, hosts, nowMs });

function verify(t: Test, files: { ca: string; node: string }, ...flags: readonly string[]) {
  const args = ["verify", "-purpose", "sslserver", "-trusted", "ca", ...flags, "node"];
  const cwd = t.testdir(files);
  const { stdout, stderr } = spawnSync("openssl", args, { cwd, encoding: "utf8" });
  return (stdout + stderr).trim();
}

/** A CA as releases up to 0.3 created it. */
async function createReleasedAuthority() {
  const signingAlgorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await webcrypto.subtle.generateKey(signingAlgorithm, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: "CN=skein cluster c1",
    notBefore: new Date(0),
    notAfter: new Date(Date.UTC(9999, 0)),
    keys,
    signingAlgorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ],
  });
  const caKeyPem = KeyObject.from(keys.privateKey).export({ format: "pem", type: "pkcs8" });
  return { caPem: certificate.toString("pem"), caKeyPem: caKeyPem.toString() };
}

t.test("a node's certificate passes strict verification, for its own hosts only", async (t) => {
  const files = { ca: cluster.caPem, node: cluster.tlsCertificatePem };
  t.equal(cluster.clientCaPem, cluster.caPem);
  for (const address of addresses) {
    t.equal(verify(t, files, "-x509_strict", "-verify_ip", address), "node: OK", address);
    t.notOk(lacksHost(files.node, address));
  }
  t.equal(verify(t, files, "-verify_hostname", "n1.example.com"), "node: OK");
  t.match(verify(t, files, "-verify_hostname", "n2.example.com"), /hostname mismatch/i);
  t.ok(lacksHost(files.node, "192.0.2.2"));
});

t.test("a released CA gets a strict certificate, and the pinned one stays valid", async (t) => {
  const authority = await createReleasedAuthority();
  const { publicKeyPem } = generateTlsKey();
  const { tlsCertificatePem: node, clientCaPem = "" } = await issueNodeCertificates(
    { ...cluster, ...authority },
    { nodeId: self, publicKeyPem, nowMs },
  );
  t.match(verify(t, { ca: authority.caPem, node }, "-x509_strict"), /Subject Key Identifier/);
  t.equal(verify(t, { ca: authority.caPem, node }), "node: OK");
  t.equal(verify(t, { ca: clientCaPem, node }, "-x509_strict", "-check_ss_sig"), "node: OK");
});
