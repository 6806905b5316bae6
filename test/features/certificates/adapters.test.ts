import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo, Server } from "node:net";
import { join } from "node:path";
import tls from "node:tls";
import t from "tap";
import {
  certificateCrypto,
  challengeCertificate,
} from "../../../src/features/certificates/io/certificate-crypto.ts";
import { probeChallenge } from "../../../src/features/certificates/io/challenge-probe.ts";
import { presentDnsChallenge } from "../../../src/features/certificates/io/dns-hook.ts";
import { orderAbandoned } from "../../../src/features/certificates/types.ts";
import { CodedError, silentLogger as logger } from "../../../src/lib/index.ts";
import { dayMs } from "../../../src/model/state/certificates/schedule.ts";

const { signal } = new AbortController();
const challenge = { host: "a.test", token: "token", answer: "answer" };

t.test("readKeyPair accepts PEM blocks in any order, and explains a rejection", async (t) => {
  const nowMs = Date.UTC(2030, 0);
  const authority = await certificateCrypto.newAuthority("c1");
  const { chainPem, keyPem } = await certificateCrypto.sign(authority, "*.a.test", nowMs);
  const read = (pem: string, host = "b.a.test", days = 0) =>
    certificateCrypto.read(pem, host, nowMs + days * dayMs);
  const whole = (keyPem + authority.rootPem + chainPem).replaceAll("\n", "\r\n");
  const pair = { chainPem: chainPem + authority.rootPem, keyPem, untilMs: nowMs + 90 * dayMs };
  t.strictSame(read(whole), pair);
  t.strictSame(read(whole, "*.a.test"), pair);
  t.equal(read(whole, "a.test"), "the certificate is for DNS:*.a.test, not for a.test");
  t.match(read(whole, "b.a.test", 91), /expired at 2030-04-01/);
  t.match(read(whole, "b.a.test", -2), /not valid before 2029-12-31/);
  t.match(read(chainPem), /no PEM private key/);
  t.match(read(keyPem), /no PEM certificate/);
  t.match(read(chainPem + certificateCrypto.newKey()), /does not match the certificate/);
  t.match(read(chainPem.replace("MII", "AAA") + keyPem), /TLS rejects it/);
});

t.test("probeChallenge distinguishes this cluster from another server", async (t) => {
  const address = "127.0.0.1";
  const portOf = async (server: Server) => {
    await once(server.listen(0, address), "listening");
    t.teardown(() => void server.close());
    return (server.address() as AddressInfo).port;
  };
  const { chainPem: cert, keyPem: key } = await challengeCertificate("a.test", "answer");
  const httpPort = await portOf(createServer((_, response) => response.end("answer")));
  const httpsPort = await portOf(tls.createServer({ cert, key }));
  const at = { address, httpPort, httpsPort };
  t.match(await probeChallenge(at, challenge, { signal }), { http: "ours", tls: "ours" });
  const other = { ...challenge, answer: "else" };
  t.match(await probeChallenge(at, other, { signal }), { http: "other", tls: "other" });
});

t.test("a failing DNS hook is reported with its last line of stderr", async (t) => {
  const hook = join(t.testdir(), "hook");
  const present = () =>
    presentDnsChallenge(hook, { ...challenge, type: "dns-01" }, { signal, logger });
  await t.rejects(present(), { code: "setup", message: /hook is not installed/ });
  writeFileSync(hook, '#!/bin/sh\necho "cannot $*" >&2; exit 1\n', { mode: 0o755 });
  await t.rejects(present(), { message: /cannot present _acme-challenge\.a\.test\. answer/ });
});

t.test("a DNS record stays for the next leader, unless its order was abandoned", async (t) => {
  const hook = join(t.testdir(), "hook");
  writeFileSync(hook, '#!/bin/sh\nprintf %s "$1" >"$0.last"\n', { mode: 0o755 });
  const lastCallAfter = async (reason: Error) => {
    const job = new AbortController();
    const options = { signal: job.signal, logger };
    const record = await presentDnsChallenge(hook, { ...challenge, type: "dns-01" }, options);
    job.abort(reason);
    await record[Symbol.asyncDispose]();
    return readFileSync(`${hook}.last`, "utf8");
  };
  t.equal(await lastCallAfter(new Error("no longer the leader")), "present");
  t.equal(await lastCallAfter(new CodedError(orderAbandoned, "")), "cleanup");
});
