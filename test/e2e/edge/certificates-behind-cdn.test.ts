// One daemon, Pebble and two HAProxy instances that redirect to HTTPS, all on loopback. The service
// has no replica, so success is Skein's own 503 over TLS.

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { FakeInternet, noPebble } from "../../features/certificates/outside.ts";
import { noHaproxy, startRedirectingProxy } from "../../features/certificates/redirecting-proxy.ts";
import { until, untilValue } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

const address = "127.0.102.1";
const outsideAddress = "127.0.102.2";
const proxyAddress = "127.0.102.3";
const strictProxyAddress = "127.0.102.4";
const ports = { dns: 14053, http: 8080, https: 8443 };
const { signal } = new AbortController();
const run = ([program = "", ...args]: readonly string[]) => spawn(program, args);

const compose = `name: shop
services:
  web:
    image: web
    command: [sleep, "60"]
    expose: [80]
    deploy: { replicas: 0 }
    x-ingress: [shop.test, strict.test, www.zone.test, otherzone.test]
`;

const options = { skip: noPebble ?? noHaproxy ?? false, timeout: 300_000 };
t.setTimeout(options.timeout);
t.test("certificates behind a proxy that redirects to HTTPS", options, async (t) => {
  const directory = shortDirectory(t);
  await using outside = new FakeInternet({ address: outsideAddress, directory, ports }, run);
  const common = { origins: [address], ports, directory };
  await using proxy = await startRedirectingProxy(
    { ...common, address: proxyAddress, names: ["shop.test"] },
    run,
  );
  await using strictProxy = await startRedirectingProxy(
    {
      ...common,
      address: strictProxyAddress,
      names: ["strict.test", "www.zone.test"],
      originCaPem: await outside.call("root"),
    },
    run,
  );
  await outside.call("point", "shop.test", [proxyAddress]);
  for (const name of ["strict.test", "www.zone.test"])
    await outside.call("point", name, [strictProxyAddress]);
  Object.assign(process.env, outside.environment);
  const flags = [
    ...["--names=off", `--https-port=${ports.https}`],
    ...[`--dns-hook=${outside.dnsHook}`, "--dns-hook-zone=zone.test"],
    ...[`--issuer=${outside.issuer}`, `--issuer-resolver=${outsideAddress}:${ports.dns}`],
  ];
  const node = new DemoNode({ name: "n1", address, directory, runtime: "process", flags });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => node.remove());
  await startCluster([node]);
  const api = createApiClient(socketTransport(node.socketPath));
  const renew = (host: string) => api.call("renewCertificate", { body: { host }, signal });
  const untilProblem = (host: string) =>
    until(`${host} has a problem`, async () => {
      const views = await api.call("listCertificates", { signal });
      return views.find((view) => view.host === host)?.problem;
    });
  /** Returns the serial number of the certificate that the node itself serves. */
  const untilIssued = async (host: string, replacedSerial = "") => {
    const { serial } = await untilValue(
      `${host} has a new certificate from Pebble`,
      () => outside.call("https", { address, host }),
      ({ status, serial }) => status === 503 && serial !== replacedSerial,
      { describe: async () => (await node.skein("certificate", "ls")).stdout },
    );
    return serial;
  };
  writeFileSync(join(directory, "compose.yaml"), compose);
  t.match(await node.skein("up", "--no-wait", "-f", join(directory, "compose.yaml")), {
    status: 0,
  });

  await t.test("the first certificate and its renewal pass through the proxy", async (t) => {
    const host = "shop.test";
    t.match(await outside.call("http", { address: proxyAddress, host }), { status: 301 });
    const first = await untilIssued(host);
    await renew(host);
    await untilIssued(host, first);
    const direct = await outside.call("https", { address, host });
    const proxied = await outside.call("https", { address: proxyAddress, host, ca: proxy.caPem });
    t.equal(proxied.body, direct.body, "the response is the cluster's");
  });

  await t.test("behind a strict proxy, a name in a named zone is validated by DNS", async (t) => {
    const host = "www.zone.test";
    await untilIssued(host);
    const direct = await outside.call("https", { address, host });
    const request = { address: strictProxyAddress, host, ca: strictProxy.caPem };
    t.equal((await outside.call("https", request)).body, direct.body);
  });

  await t.test("the DNS hook certifies no unchecked name outside those zones", async (t) => {
    t.match(await untilProblem("otherzone.test"), { cause: /no address in DNS/ });
    t.match(await untilProblem("strict.test"), {
      cause: /redirects the challenge to HTTPS, and then responds with status 503/,
      remedy: /Full \(strict\).*--dns-hook-zone/,
    });
    t.match(await outside.call("seen"), { orders: 3 });
  });

  await t.test("once a name has a certificate, it is renewed through a strict proxy", async (t) => {
    const host = "strict.test";
    await outside.call("point", host, [address]);
    await renew(host);
    const first = await untilIssued(host);
    await outside.call("point", host, [strictProxyAddress]);
    await renew(host);
    t.not(await untilIssued(host, first), first);
  });

  await t.test("a change of the account key survives a crash before its response", async (t) => {
    const before = await untilIssued("shop.test");
    const rotate = () => node.skein(..."certificate rotate-account-key".split(" "));
    await outside.call("fail", "/rollover-account-key");
    const interrupted = rotate();
    await until("the issuer has changed the key", async () => (await outside.call("seen")).held);
    await node.stop("SIGKILL");
    t.not((await interrupted).status, 0);
    await outside.call("fail", "none");
    await node.start(undefined);
    await until("a renewal is accepted", () => renew("shop.test").catch(() => undefined));
    await untilIssued("shop.test", before);
    t.match(await rotate(), {
      status: 0,
      stdout: /^Replaced the ACME account key/,
    });
    const second = await untilIssued("shop.test");
    await renew("shop.test");
    await untilIssued("shop.test", second);
    t.match(await outside.call("seen"), { accounts: 1 });
  });
});
