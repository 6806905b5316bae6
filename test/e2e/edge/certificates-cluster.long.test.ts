import { once } from "node:events";
import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { dayMs } from "../../../src/model/state/certificates/schedule.ts";
import {
  FakeInternet,
  filesIn,
  filesWithKeys,
  noPebble,
  unmaskedLog,
} from "../../features/certificates/outside.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { neighbour, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/**
 * Several nodes share one host name, with Pebble on a neighbouring host issuing six-day
 * certificates.
 */

const options = { skip: notLong ?? noPebble ?? testHostsUnavailable() ?? false, timeout: 900_000 };

/** Starts a cluster, which for two nodes takes three commands. */
async function startWithIssuer(t: Test, numbers: readonly number[]) {
  const stack = new AsyncDisposableStack();
  t.teardown(() => stack.disposeAsync());
  const directory = shortDirectory(t);
  const file = (name: string) => join(directory, name);
  const resolvConf = `nameserver ${neighbour.address}\n`;
  const hosts = stack.use(await TestHosts.start(numbers.length, { resolvConf }));
  const setup = { address: neighbour.address, directory, ports: { dns: 53, http: 80, https: 443 } };
  const outside = stack.use(new FakeInternet(setup, (argv) => hosts.open(neighbour.number, argv)));
  const point = (host: string, to: readonly number[]) =>
    outside.call(
      "point",
      host,
      to.map((number) => hosts.address(number)),
    );
  await point("shop.test", numbers);
  writeFileSync(file("ahead"), "0");
  Object.assign(process.env, outside.environment, {
    NODE_OPTIONS: `--import=${import.meta.resolve("../../features/certificates/moved-clock.mjs")}`,
    CLOCK_AHEAD_FILE: file("ahead"),
  });
  stack.defer(() => {
    for (const name of ["NODE_OPTIONS", "NODE_EXTRA_CA_CERTS"]) delete process.env[name];
  });
  const watch = new ClusterObserver(t, hosts, numbers);
  const until = (what: string, test: () => Promise<boolean>) => watch.until(what, 60_000, test);
  const flags = [`--issuer=${outside.issuer}`];
  const start = (number: number) => hosts.startDaemon(number, ...flags);
  await watch.startCluster({ flags });
  const fetchHttps = (number: number, host = "shop.test", session = "") =>
    outside.call("https", { address: hosts.address(number), host, session });
  /** Resolves with the serial number once all nodes serve the host with the same certificate. */
  const untilServed = async (host: string, { on = numbers, not = "" } = {}) => {
    let serial = "";
    await until(`${host} over HTTPS`, async () => {
      const responses = await Promise.all(on.map((number) => fetchHttps(number, host)));
      serial = responses[0]?.serial ?? not;
      return (
        serial !== not && responses.every((each) => each.status === 200 && each.serial === serial)
      );
    });
    return serial;
  };
  const up = (from: number, ...names: readonly string[]) => {
    const routes = ["shop.test", ...names].map((host) => `${host}:80`);
    const web = { image: "skein-test/web:1", "x-ingress": routes, deploy: { mode: "global" } };
    writeFileSync(file("compose.yaml"), JSON.stringify({ name: "shop", services: { web } }));
    return hosts.skein(from, "up", "--no-wait", "-f", file("compose.yaml"));
  };
  const untilWarning = (from: number, pattern: RegExp) =>
    until(`status matches ${pattern}`, async () =>
      pattern.test((await watch.skein(from, "status")).stdout),
    );
  const seen = () => outside.call("seen");
  return {
    hosts,
    outside,
    watch,
    file,
    point,
    until,
    start,
    visit: fetchHttps,
    served: untilServed,
    up,
    warned: untilWarning,
    seen,
  };
}

t.test("two fresh hosts serve HTTPS after four commands", options, async (t) => {
  const {
    hosts,
    outside,
    up,
    served: untilServed,
    visit: fetchHttps,
    start,
    until,
  } = await startWithIssuer(t, [1, 2]);
  const [serial] = await Promise.all([untilServed("shop.test"), up(1)]);
  const plain = { address: hosts.address(2), host: "shop.test", path: "/a?b" };
  t.equal((await outside.call("http", plain)).headers.location, "https://shop.test/a?b");
  const { session } = await fetchHttps(1);
  t.match(
    await fetchHttps(2, "shop.test", session),
    { isResumed: true },
    "the TLS session resumes on the other node",
  );

  await Promise.all([hosts.kill(1), hosts.kill(2)]);
  await hosts.start(2);
  start(2);
  await until("the non-voter serves on its own", async () => (await fetchHttps(2)).status === 200);
  t.equal((await fetchHttps(2)).serial, serial);
});

t.test("an ACME order survives leader failure, and no private key leaks", options, async (t) => {
  const numbers = [1, 2, 3];
  const cluster = await startWithIssuer(t, numbers);
  const { hosts, outside, watch, file, point, until, up, served: untilServed, seen } = cluster;
  await until("there are three voters", async () => (await watch.voters(1)) === 3);
  const capture = ["tcpdump", "-i", "lan", "-U", "-Z", "root", "-w", file("wire")];
  const tcpdump = hosts.open(neighbour.number, capture);
  t.teardown(() => void tcpdump.kill());
  await once(tcpdump.stderr, "data");
  await Promise.all([untilServed("shop.test"), up(1)]);
  t.match(await seen(), { orders: 1, finalized: 1 }, "three nodes share one certificate");

  const leader = await watch.leader(1);
  const others = numbers.filter((number) => number !== leader);
  const [other = 0] = others;
  const holdAt = async (path: `/${string}`, names: readonly string[]) => {
    await outside.call("fail", path);
    await up(other, ...names);
    await until(`the request to ${path} is held`, async () => (await seen()).held === names.length);
  };
  // Pebble validates only the first address.
  await point("*.mid.test", [...others, leader]);
  await holdAt("/chalZ/", ["a.mid.test"]);
  const token = (await seen()).tokens.at(-1);
  for (const number of numbers) {
    const path = `/.well-known/acme-challenge/${token}`;
    const request = { address: hosts.address(number), host: "a.mid.test", path };
    t.match(
      (await outside.call("http", request)).body,
      `${token}.`,
      `m${number} serves the challenge`,
    );
  }
  await holdAt("/order-plz", ["a.mid.test", "b.mid.test"]);
  await hosts.kill(leader);
  await outside.call("fail", "none");
  for (const host of ["a.mid.test", "b.mid.test"]) await untilServed(host, { on: others });
  t.match(await seen(), { orders: 3, finalized: 3 }, "the new leader resumes both orders");

  writeFileSync(file("phrase"), "open sesame");
  const backup = ["backup", file("backup"), "--passphrase-file", file("phrase")];
  t.match(await watch.skein(other, ...backup), { status: 0 });
  writeFileSync(file("logs"), numbers.map((number) => hosts.daemonLog(number)).join());
  const disks = numbers.flatMap((number) => filesIn(hosts.dataPath(number)));
  const log = await unmaskedLog(hosts.dataPath(leader), file("copy"));
  const all = [log, ...disks, ...["backup", "logs", "wire", "pebble.pem"].map(file)];
  t.ok(statSync(file("wire")).size > 100_000);
  t.strictSame(filesWithKeys(all), [file("pebble.pem")], "only the issuer's own key is found");
});

t.test(
  "renewal under load survives an issuer outage, a closed port and a rate limit",
  options,
  async (t) => {
    const numbers = [1, 2, 3];
    const cluster = await startWithIssuer(t, numbers);
    const {
      hosts,
      outside,
      watch,
      file,
      up,
      served: untilServed,
      seen,
      visit: fetchHttps,
      warned: untilWarning,
    } = cluster;
    const [first] = await Promise.all([untilServed("shop.test"), up(1)]);
    await cluster.until("all replicas", async () => watch.allContainers().length === 3);
    const statuses: number[] = [];
    let isLoaded = true;
    const load = numbers.map(async (number) => {
      for (; isLoaded; await sleep(20)) statuses.push((await fetchHttps(number)).status);
    });
    /** Also changes a route, so that the leader reconciles immediately instead of within a minute. */
    const moveClock = async (days: number) => {
      writeFileSync(file("ahead"), String(days * dayMs));
      await up(1, `day-${days}.localhost`);
    };

    await outside.call("fail", "away");
    await moveClock(4.1);
    await untilWarning(2, /shop\.test expires on .*: the issuer cannot be reached/);
    const closing =
      "table ip t { chain c { type filter hook input priority 0; tcp dport 80 drop; }; }";
    for (const number of numbers) t.match(hosts.exec(number, ["nft", closing]), { status: 0 });
    await moveClock(5.1);
    t.equal(
      await untilServed("shop.test"),
      first,
      "the old certificate is still served a day later",
    );
    await outside.call("fail", "none");
    const second = await untilServed("shop.test", { not: first });
    t.match(await seen(), { orders: 2, finalized: 2 }, "TLS-ALPN-01 succeeds on the first attempt");

    await outside.call("fail", "limit");
    await watch.skein(3, "certificate", "renew", "shop.test");
    await untilWarning(3, /the issuer's rate limit was reached: too many orders/);
    await outside.call("fail", "none");
    await moveClock(5.15);
    t.match((await watch.skein(2, "certificate", "ls")).stdout, /Next attempt in 4\dm/);
    await moveClock(5.2);
    await untilServed("shop.test", { not: second });

    isLoaded = false;
    await Promise.all(load);
    t.strictSame(new Set(statuses), new Set([200]), `all ${statuses.length} requests succeed`);
    const { stdout } = await watch.skein(1, "events");
    for (const reason of ["Ordered", "Issued", "Failed"]) t.match(stdout, `Certificate${reason}`);
  },
);
