import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { probeImage } from "../discovery/probe.ts";
import { neighbour } from "../test-hosts.ts";
import { echoService, failureKinds, listRetryableFailures, loadDuring } from "./load.ts";

const hasClients = ["/usr/bin/chromium", "/usr/bin/h2load", "/usr/bin/curl"].every(existsSync);
const skip = notLong ?? clusterUnavailable() ?? (!hasClients && "needs chromium, h2load and curl");
const timeout = 1_200_000;
const updates = 20;

t.test("HTTPS and HTTP/2 on three nodes", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t, { firstDaemon: [] });
  const { hosts, watch } = cluster;
  const up = (version: number) =>
    cluster.up("shop", { services: { web: echoService(probeImage, version) } });
  await up(0);
  const caFile = join(cluster.directory, "ca.pem");
  const ca = await cluster.skein("ca", "--pem");
  writeFileSync(caFile, ca);
  const serves = (number: number, host = "web.test") =>
    watch.until(`m${number} serves ${host}`, 60_000, async () => {
      const target = ["--resolve", `${host}:443:${hosts.address(number)}`, `https://${host}/`];
      const argv = ["curl", "-sfm8", "--noproxy", "*", "--cacert", caFile, ...target];
      return (await hosts.execAsync(neighbour.number, argv)).status === 0;
    });
  await Promise.all(numbers.flatMap((number) => [serves(number), serves(number, "h2c.test")]));

  async function during(through: readonly number[], action: () => Promise<unknown>) {
    const result = await loadDuring(hosts, { through, ca }, action);
    t.comment(
      `${result.count} requests, ${result.failures.length} failed, up to ${result.longestMs} ms`,
    );
    for (const kind of failureKinds(result)) t.comment(kind);
    return result;
  }

  await t.test(
    "h2load gets every response from HTTP/1 and h2c replicas",
    { timeout },
    async (t) => {
      for (const host of ["web.test", "h2c.test"]) {
        const flags = [
          "-n2000",
          "-c4",
          "-m50",
          `--data=${caFile}`,
          `--connect-to=${hosts.address(2)}:443`,
        ];
        const output = await cluster.run(neighbour.number, "h2load", ...flags, `https://${host}/`);
        t.match(output, /protocol: h2\n.*2000 succeeded.*2000 2xx/s, host);
      }
    },
  );

  await t.test(
    "a browser loads a page, posts and opens a WebSocket over HTTP/2",
    { timeout },
    async (t) => {
      const browser = hosts.open(neighbour.number, [
        ...["chromium", "--headless", "--no-sandbox", "--no-proxy-server", "--disable-gpu"],
        ...[
          "--disable-background-networking",
          "--ignore-certificate-errors",
          "--enable-logging=stderr",
        ],
        `--host-resolver-rules=MAP web.test ${hosts.address(3)}, MAP * ~NOTFOUND`,
        `--user-data-dir=${join(cluster.directory, "browser")}`,
        "https://web.test/page",
      ]);
      let logged: string | undefined;
      for await (const line of createInterface(browser.stderr)) {
        if (!line.includes("CONSOLE")) continue;
        logged ??= line;
        browser.kill();
      }
      t.match(logged, "seen: h2 50 stream 1000");
    },
  );

  await t.test(
    "a host mode task takes over its node's port 443, and the proxy reclaims it afterwards",
    { timeout },
    async (t) => {
      const ports = [{ target: 80, published: 443, mode: "host" }];
      await cluster.up("own", { services: { web: { image: "skein-test/web:2", ports } } });
      const { host } = await cluster.task("own/web");
      const [response] = await hosts.request([{ host: hosts.address(host), port: 443 }], 1);
      t.equal(response?.status, 200);
      await serves((host % 3) + 1);
      await cluster.skein("down", "-n", "own");
      await serves(host);
      await cluster.signalProxy(host, "KILL");
      await serves(host);
    },
  );

  await t.test(`no request fails during ${updates} rolling updates`, { timeout }, async (t) => {
    const { failures, versions } = await during(numbers, async () => {
      for (let version = 1; version <= updates; version += 1) await up(version);
    });
    t.strictSame(failures.slice(0, 10), []);
    t.equal(versions, updates + 1);
  });

  await t.test(
    "no request fails during a renewal, scaling, a drain and daemon restarts",
    { timeout },
    async (t) => {
      const { failures, certificates } = await during(numbers, async () => {
        await cluster.skein("certificate", "renew", "web.test");
        for (const count of [5, 2, 3]) await cluster.skein("scale", `shop/web=${count}`);
        await cluster.skein("node", "drain", "m2");
        for (const [number, signal] of [
          [2, "SIGTERM"],
          [3, "SIGKILL"],
        ] as const) {
          await hosts.signalDaemon(number, signal);
          hosts.startDaemon(number);
          await cluster.untilHealthy();
        }
      });
      t.strictSame(failures.slice(0, 10), []);
      t.equal(certificates, 2);
    },
  );

  await t.test(
    "a power loss fails only requests that cannot be retried",
    { timeout },
    async (t) => {
      await cluster.task("shop/web", 3);
      const result = await during([1, 2], async () => {
        await hosts.kill(3);
        await watch.until(
          "its replicas are replaced",
          120_000,
          async () =>
            (await cluster.tasks("shop/web")).filter(({ node }) => node !== "m3").length === 3,
        );
      });
      t.strictSame(listRetryableFailures(result), []);
    },
  );
});
