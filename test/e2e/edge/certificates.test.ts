import { spawn } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { certificateCrypto } from "../../../src/features/certificates/io/certificate-crypto.ts";
import {
  FakeInternet,
  filesIn,
  filesWithKeys,
  noPebble,
  unmaskedLog,
} from "../../features/certificates/outside.ts";
import { notLong } from "../../tier.ts";
import { until, untilValue } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** One daemon and Pebble on loopback. The service has no replica, so success is a 503 over TLS. */

const [address, outsideAddress] = ["127.0.170.1", "127.0.170.2"];
const ports = { dns: 14053, http: 8080, https: 8443 };
const { signal } = new AbortController();

const compose = `name: shop
services:
  web:
    image: web
    command: [sleep, "60"]
    expose: [80]
    deploy: { replicas: 0 }
    x-ingress:
      - shop.test
      - "*.shop.test"
      - late.test
      - shop.localhost
      - { host: own.test, certificate: chain, key: key }
secrets:
  chain: { file: ./chain.pem }
  key: { file: ./key.pem }
`;

t.test("certificates", { skip: noPebble ?? false, timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const file = (name: string) => join(directory, name);
  const setup = { address: outsideAddress, directory, ports };
  await using outside = new FakeInternet(setup, ([node = "", ...args]) => spawn(node, args));
  for (const name of ["shop.test", "*.shop.test"]) await outside.call("point", name, [address]);
  Object.assign(process.env, outside.environment, { SKEIN_BACKUP_PASSPHRASE: "open sesame" });
  const flags = [
    ...["--names=off", `--https-port=${ports.https}`, `--dns-hook=${outside.dnsHook}`],
    ...[`--issuer=${outside.issuer}`, `--issuer-resolver=${outsideAddress}:${ports.dns}`],
  ];
  await using nodes = new AsyncDisposableStack();
  const start = async (name: string) => {
    const node = new DemoNode({ name, address, directory, runtime: "process", flags });
    nodes.defer(() => node.remove());
    await startCluster([node]);
    return node;
  };
  const node = await start("n1");
  const api = createApiClient(socketTransport(node.socketPath));
  const renew = (host: string) => api.call("renewCertificate", { body: { host }, signal });
  const untilProblem = async (host: string) => {
    const poll = async () =>
      (await api.call("listCertificates", { signal })).find((each) => each.host === host)?.problem;
    return await until(`${host} has a problem`, poll);
  };
  const untilServed = (host: string, { not = "", ...trust }: { ca?: string; not?: string } = {}) =>
    untilValue(
      `${host} is served over HTTPS`,
      () => outside.call("https", { address, host, ...trust }),
      ({ status, serial }) => status === 503 && serial !== not,
    );
  const plain = (host: string) => outside.call("http", { address, host });
  const company = await certificateCrypto.newAuthority("company");
  const own = await certificateCrypto.sign(company, "own.test", Date.now());
  writeFileSync(file("chain.pem"), own.chainPem);
  writeFileSync(file("key.pem"), own.keyPem);
  writeFileSync(file("compose.yaml"), compose);
  t.match(await node.skein("up", "--no-wait", "-f", file("compose.yaml")), { status: 0 });
  const { stdout: ca } = await node.skein("ca", "--pem");

  await t.test(
    "orders certificates for a resolving host, and for a wildcard through the DNS hook",
    async (t) => {
      await Promise.all([untilServed("shop.test"), untilServed("any.shop.test")]);
      t.match(await outside.call("seen"), { orders: 2, finalized: 2 });
      t.notOk(existsSync(file("_acme-challenge.shop.test.")), "the challenge record is removed");
    },
  );

  await t.test(
    "redirects HTTP to HTTPS, except for hosts with a certificate from the local CA",
    async (t) => {
      await untilServed("shop.localhost", { ca });
      const { headers } = await untilValue(
        "the redirect",
        () => plain("shop.test"),
        ({ status }) => status !== 503,
      );
      t.match(headers.location, /^https:\/\/shop\.test/);
      t.match(await plain("shop.localhost"), { status: 503 });
    },
  );

  await t.test("reports a host that does not resolve, and orders nothing for it", async (t) => {
    t.match(await untilProblem("late.test"), { cause: /no address/, remedy: /A and AAAA/ });
    const { warnings } = await api.call("status", { signal });
    t.match(warnings.join(), /late\.test has no certificate\. The host name has no address/);
    t.match(await outside.call("seen"), { orders: 2 });
  });

  await t.test(
    "serves a custom certificate until both parts of its replacement are stored",
    async (t) => {
      const trust = { ca: company.rootPem };
      const { serial } = await untilServed("own.test", trust);
      const next = await certificateCrypto.sign(company, "own.test", Date.now());
      const store = (name: string, pem: string) => {
        writeFileSync(file(name), pem);
        return node.skein("secret", "set", name, file(name));
      };
      t.match(await store("shop_chain", next.chainPem), {
        status: 0,
        stderr: /own.test is served with it only if .* matches the secret shop_key/,
      });
      t.match(await untilProblem("own.test"), {
        cause: /the key does not match the certificate/,
        remedy: /skein secret set shop_chain FILE.*skein secret set shop_key FILE/,
      });
      t.equal((await untilServed("own.test", trust)).serial, serial);
      await store("shop_key", next.keyPem);
      await untilServed("own.test", { ...trust, not: serial });
      const plan = async () => (await node.skein("plan", "-f", file("compose.yaml"))).stderr;
      t.match(
        await plan(),
        /secret shop_chain: .* version 2 has replaced/,
        "the former file is outdated",
      );
      const third = await certificateCrypto.sign(company, "own.test", Date.now());
      writeFileSync(file("chain.pem"), third.chainPem);
      writeFileSync(file("key.pem"), third.keyPem);
      t.match(await plan(), /secret shop_chain of a certificate would be replaced/);
    },
  );

  await t.test("waits as long as the issuer's rate limit requires", async (t) => {
    await outside.call("fail", "limit");
    await renew("shop.test");
    const problem = await untilProblem("shop.test");
    t.match(problem, { cause: /issuer's rate limit was reached: too many orders/ });
    t.ok(Date.parse(problem?.retryAt ?? "") > Date.now() + 3_600_000);
    await t.rejects(renew("shop.test"), { code: "conflict" });
    t.match(await outside.call("seen"), { turnedAway: 1 });
  });

  await node.stop("SIGKILL");
  const log = await unmaskedLog(node.dataDirectory, file("copy"));
  t.strictSame(filesWithKeys([log, ...filesIn(node.dataDirectory), file("n1.log")]), []);

  await t.test(
    "restoring a backup recovers all certificates without a new order",
    { skip: notLong ?? false },
    async (t) => {
      const { serial } = await untilServed("shop.test");
      await node.start(undefined);
      t.match(await node.skein("backup", file("backup")), { status: 0 });
      t.strictSame(filesWithKeys([file("backup")]), []);
      await node.remove();
      t.match(await (await start("n2")).skein("restore", "-d", file("backup")), { status: 0 });
      t.equal((await untilServed("shop.test")).serial, serial);
      await untilServed("shop.localhost", { ca });
      await untilServed("own.test", { ca: company.rootPem });
      t.match(await outside.call("seen"), { orders: 2, turnedAway: 1 });
    },
  );
});
