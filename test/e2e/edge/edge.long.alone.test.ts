import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { notLong } from "../../tier.ts";
import { neighbour } from "../machines.ts";
import { Cluster, clusterUnavailable, numbers } from "../names/cluster.ts";
import { probeImage } from "../names/probe.ts";
import { echoService, failureKinds, loadDuring, unrepeated } from "./load.ts";

const hasClients = ["/usr/bin/chromium", "/usr/bin/h2load", "/usr/bin/curl"].every(existsSync);
const skip = notLong ?? clusterUnavailable() ?? (!hasClients && "needs chromium, h2load and curl");
const timeout = 1_200_000;
const updates = 20;

t.test("HTTPS and HTTP/2 on three nodes", { skip, timeout }, async (t) => {
  const cluster = await Cluster.start(t, { firstDaemon: [] });
  const { machines, watch } = cluster;
  const up = (version: number) =>
    cluster.up("shop", { services: { web: echoService(probeImage, version) } });
  await up(0);
  const caFile = join(cluster.directory, "ca.pem");
  const ca = await cluster.skein("ca", "--pem");
  writeFileSync(caFile, ca);
  const serves = (number: number, host = "web.test") =>
    watch.until(`m${number} serves ${host}`, 60_000, async () => {
      const place = ["--resolve", `${host}:443:${machines.address(number)}`, `https://${host}/`];
      const argv = ["curl", "-sfm8", "--noproxy", "*", "--cacert", caFile, ...place];
      return (await machines.execAsync(neighbour.number, argv)).status === 0;
    });
  await Promise.all(numbers.flatMap((number) => [serves(number), serves(number, "h2c.test")]));

  async function during(through: readonly number[], what: () => Promise<unknown>) {
    const seen = await loadDuring(machines, { through, ca }, what);
    t.comment(`${seen.count} requests, ${seen.failures.length} failed, up to ${seen.longestMs} ms`);
    for (const kind of failureKinds(seen)) t.comment(kind);
    return seen;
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
          `--connect-to=${machines.address(2)}:443`,
        ];
        const told = await cluster.run(neighbour.number, "h2load", ...flags, `https://${host}/`);
        t.match(told, /protocol: h2\n.*2000 succeeded.*2000 2xx/s, host);
      }
    },
  );

  await t.test(
    "a browser loads a page, posts and opens a WebSocket over HTTP/2",
    { timeout },
    async (t) => {
      const browser = machines.open(neighbour.number, [
        ...["chromium", "--headless", "--no-sandbox", "--no-proxy-server", "--disable-gpu"],
        ...[
          "--disable-background-networking",
          "--ignore-certificate-errors",
          "--enable-logging=stderr",
        ],
        `--host-resolver-rules=MAP web.test ${machines.address(3)}, MAP * ~NOTFOUND`,
        `--user-data-dir=${join(cluster.directory, "browser")}`,
        "https://web.test/page",
      ]);
      let said: string | undefined;
      for await (const line of createInterface(browser.stderr)) {
        if (!line.includes("CONSOLE")) continue;
        said ??= line;
        browser.kill();
      }
      t.match(said, "seen: h2 50 stream 1000");
    },
  );

  await t.test(
    "a host mode task takes over its node's port 443, and the proxy reclaims it afterwards",
    { timeout },
    async (t) => {
      const ports = [{ target: 80, published: 443, mode: "host" }];
      await cluster.up("own", { services: { web: { image: "skein-test/web:2", ports } } });
      const { machine } = await cluster.task("own/web");
      const [answer] = await machines.request([{ host: machines.address(machine), port: 443 }], 1);
      t.equal(answer?.status, 200);
      await serves((machine % 3) + 1);
      await cluster.skein("down", "-n", "own");
      await serves(machine);
      await cluster.signalProxy(machine, "KILL");
      await serves(machine);
    },
  );

  await t.test(
    `[E2] no request fails during ${updates} rolling updates`,
    { timeout },
    async (t) => {
      const { failures, versions } = await during(numbers, async () => {
        for (let version = 1; version <= updates; version += 1) await up(version);
      });
      t.strictSame(failures.slice(0, 10), []);
      t.equal(versions, updates + 1);
    },
  );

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
          await machines.signalDaemon(number, signal);
          machines.startDaemon(number);
          await cluster.untilWhole();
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
      const seen = await during([1, 2], async () => {
        await machines.kill(3);
        await watch.until(
          "its replicas are replaced",
          120_000,
          async () =>
            (await cluster.tasks("shop/web")).filter(({ node }) => node !== "m3").length === 3,
        );
      });
      t.strictSame(unrepeated(seen), []);
    },
  );
});
