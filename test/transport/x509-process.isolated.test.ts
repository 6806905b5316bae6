import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { generateTlsKey } from "../../src/transport/io/pki/credentials.ts";
import { runX509Job } from "../../src/transport/io/pki/x509-process.ts";
import { until } from "../until.ts";

function signers(): readonly number[] {
  const children = readFileSync(`/proc/self/task/${process.pid}/children`, "utf8").match(/\d+/g);
  const isSigner = (pid: string) =>
    readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("x509-process");
  return (children ?? []).filter(isSigner).map(Number);
}

/** Waits for a new child to have a command line. Blocks, so that no response is processed. */
function startedSigners(): readonly number[] {
  const deadlineMs = Date.now() + 5_000;
  let found = signers();
  while (found.length === 0 && Date.now() < deadlineMs) found = signers();
  return found;
}

const authority = await runX509Job("createAuthority", "CN=ours");
const request = {
  ...authority,
  publicKeyPem: generateTlsKey().publicKeyPem,
  nodeId: nodeId("n1"),
  hosts: ["node.test"],
  untilMs: Date.now() + 60_000,
};
const isSigned = (pem: string) =>
  new X509Certificate(pem).verify(new X509Certificate(authority.caPem).publicKey);

t.test("one child process serves concurrent requests and then exits", async (t) => {
  const names = ["n1", "n2", "n3"];
  const pending = names.map((name) =>
    runX509Job("createNodeCertificate", { ...request, nodeId: nodeId(name) }),
  );
  t.equal(signers().length, 1);
  const pems = await Promise.all(pending);
  t.ok(pems.every(isSigned));
  t.strictSame(
    pems.map((pem) => new X509Certificate(pem).subject),
    names.map((name) => `CN=${name}`),
  );
  t.notOk("getMetadata" in Reflect, "the library, which adds this polyfill, was not loaded here");
  await until("the signer has exited", () => signers().length === 0);
});

t.test("a certificate is still created if the child process is killed", async (t) => {
  const pending = runX509Job("createNodeCertificate", request);
  t.equal(startedSigners().length, 1);
  for (const pid of signers()) process.kill(pid, "SIGKILL");
  t.ok(isSigned(await pending));
});

t.test("a signing failure rejects with its cause", async (t) => {
  const pending = runX509Job("createNodeCertificate", { ...request, caKeyPem: "none" });
  await t.rejects(pending, { code: /^ERR_OSSL/ });
});
