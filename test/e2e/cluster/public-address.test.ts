import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import type { StatusView } from "../../../src/api/contract/index.ts";
import { hasWhole } from "../../match-whole.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { neighbour, type Sample, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Moves a floating address between three hosts, and uses it from their router. */

const missing = ["/usr/sbin/keepalived", "/usr/sbin/haproxy"].find((path) => !isInstalled(path));
const skip = testHostsUnavailable() ?? (missing ? `needs ${missing}` : false);
const numbers = [1, 2, 3];
const address = "10.98.0.100";
const site = { host: address, port: 80, hostHeader: "app.test" };
const timeoutMs = 45_000;
const rounds = Number(process.env["SKEIN_ROUNDS"] ?? 1);

const udpEcho = `const s = dgram.createSocket("udp4").bind(7).on("message", (m, r) => s.send(m, r.port, r.address))`;
const udpClient = `const s = dgram.createSocket("udp4").on("message", () => process.exit(0));
s.connect(7007, "${address}", () => s.send("ping")); setTimeout(() => process.exit(1), 1000)`;
const manifest = {
  name: "shop",
  services: {
    web: {
      image: "skein-test/web:1",
      deploy: { mode: "global" },
      ports: ["8080:80"],
      "x-ingress": [{ host: "app.test", port: 80, tls: "off" }],
    },
    echo: {
      image: "skein-test/web:1",
      deploy: { mode: "global" },
      command: ["/node", "-e", udpEcho],
      stop_signal: "SIGKILL",
      ports: ["7007:7/udp"],
      volumes: [
        `${process.execPath}:/node:ro`,
        ...["/lib", "/lib64"].filter(existsSync).map((path) => `${path}:${path}:ro`),
      ],
    },
  },
};

const haproxyConfig = `defaults
  mode http
  retries 0
  timeout connect 5s
  timeout client 30s
  timeout server 30s
listen web
  bind ${neighbour.address}:80
  option httpchk GET /ready
${numbers.map((number) => `  server m${number} 10.98.0.${number}:80 check port 7946\n`).join("")}`;

function longestSilenceMs(samples: readonly Sample[]): number {
  const times = samples
    .filter(({ status }) => status === 200)
    .map(({ atMs, tookMs }) => atMs + tookMs)
    .sort((a, b) => a - b);
  return Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? atMs)));
}

t.setTimeout(900_000);
t.test("one address survives the faults of its holders", { skip, timeout: 900_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const watch = new ClusterObserver(t, hosts, numbers);
  const directory = shortDirectory(t);
  const running = new Set(numbers);
  const step = (name: string, run: (subtest: typeof t) => Promise<void>) =>
    t.test(name, { timeout: 300_000 }, run);
  const until = (what: string, test: () => boolean | Promise<boolean>) =>
    watch.until(what, timeoutMs, test);
  const must = async (number: number, ...args: readonly string[]) => {
    const { status, stdout, stderr } = await hosts.skein(number, ...args);
    if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  const shell = (number: number, script: string) => hosts.exec(number, ["sh", "-c", script]).stdout;
  const holders = () =>
    numbers.filter((number) => running.has(number) && shell(number, `ip addr show to ${address}`));
  const holder = () => holders()[0] ?? 0;
  const otherThan = (...excluded: number[]) => numbers.find((n) => !excluded.includes(n)) ?? 0;
  const fetchText = (url: string) =>
    shell(neighbour.number, `curl -s --noproxy '*' -m 1 ${url}`).trim();
  const readiness = (number: number) => fetchText(`http://${hosts.address(number)}:7946/ready`);
  const answers = () => fetchText(`http://${address}:8080`).endsWith(" 1");
  const answersUdp = () =>
    hosts.exec(neighbour.number, [process.execPath, "-e", udpClient]).status === 0;
  const vrrpStates = (number: number) => {
    const path = join(hosts.dataPath(number), "keepalived.log");
    const log = existsSync(path) ? readFileSync(path, "utf8") : "";
    return [...log.matchAll(/Entering (\w+) STATE|Starting Keepalived/gi)].map(
      ([, state]) => state,
    );
  };
  const takeovers = () => numbers.flatMap(vrrpStates).filter((state) => state === "MASTER").length;
  const isStandingBy = (number: number) =>
    readiness(number) === "ready" && /BACKUP|MASTER/.test(vrrpStates(number).at(-1) ?? "");
  const settle = () =>
    until(
      "all nodes stand by",
      async () =>
        (await watch.seesAllReady(1)) &&
        numbers.every(isStandingBy) &&
        holders().length === 1 &&
        answers(),
    );
  const movesFrom = (before: number) =>
    until(
      `the address leaves m${before}`,
      () => holders().length === 1 && holder() !== before && answers(),
    );
  // One node has a specific listen address, which does not cover the floating one.
  const listenFlags = (number: number) => (number === 2 ? ["--listen", hosts.address(2)] : []);
  const startDaemon = (number: number) => hosts.startDaemon(number, ...listenFlags(number));
  const powerOff = async (number: number) => {
    running.delete(number);
    await hosts.kill(number);
  };
  const powerOn = async (number: number) => {
    await hosts.start(number);
    running.add(number);
    startDaemon(number);
  };
  const signalProxy = (number: number, signal: string) => {
    const pid = /pid=(\d+)/.exec(shell(number, "ss -Hltnp sport = 7946"))?.[1];
    shell(number, `kill -${signal} ${pid}`);
  };

  await watch.startCluster({ members: [1], flags: listenFlags });

  await step("a mistyped address is refused", async (t) => {
    for (const [typo, reason] of [
      [hosts.address(1), /address of the node m1/],
      [hosts.address(3), /in use by 02:00:0a:62:00:03/],
      [neighbour.address, /gateway/],
      ["10.98.0.255", /broadcast/],
      ["10.98.1.100", /outside the host's subnets \(10.98.0.0\/24\)/],
    ] as const)
      t.match((await hosts.skein(1, "node", "address", "set", typo)).stderr, reason, typo);
  });

  await step("neither joining nodes, firewalls nor a daemon restart move it", async (t) => {
    t.match(await must(1, "node", "address", "set", address), `m1 holds ${address}`);
    await watch.joinCluster([1], [2, 3], { flags: listenFlags });
    for (const number of numbers) {
      await must(number, "firewall", "enable");
      await must(number, "firewall", "confirm");
    }
    writeFileSync(join(directory, "compose.yaml"), JSON.stringify(manifest));
    await must(1, "up", "-f", join(directory, "compose.yaml"));
    await settle();
    await hosts.signalDaemon(1, "SIGTERM");
    t.equal(readiness(1), "ready", "the proxy is ready without its daemon");
    startDaemon(1);
    await settle();
    await until("UDP is answered", answersUdp);
    t.equal(takeovers(), 1);
    t.match(await must(3, "status"), `${address} on m1`);
    t.match(await must(3, "plan", "--kill", "m1"), /10.98.0.100: would move from m1 to m[23]/);
  });

  await step("it leaves drained nodes, and works with --listen", async (t) => {
    for (const name of ["m3", "m1"]) await must(2, "node", "drain", "-d", name);
    await until("m2 serves it", () => holders().join() === "2" && answers() && answersUdp());
    t.equal(readiness(1), "drained");
    hasWhole(t, await hosts.request([site], 1), [{ status: 200 }]);
    for (const name of ["m3", "m1"]) await must(2, "node", "resume", name);
    await settle();
    t.same(holders(), [2], "it does not move back");
  });

  await step("a killed keepalived leaves no address, even without a daemon", async (t) => {
    const before = holder();
    await hosts.signalDaemon(before, "SIGKILL");
    const pids = "$(cat /run/skein/skein-keepalived/*.pid)";
    shell(before, `kill -STOP ${pids}; kill -KILL ${pids}`);
    await movesFrom(before);
    const count = vrrpStates(before).length;
    startDaemon(before);
    await until("keepalived starts again", () => vrrpStates(before).length > count);
    await settle();
    t.not(holder(), before);
  });

  await step("after a partition, one node holds it, and the router knows which", async (t) => {
    // Either remaining node may have taken over. The test needs the one with the highest priority.
    if (holder() !== 1) {
      for (const name of ["m2", "m3"]) await must(1, "node", "drain", "-d", name);
      await until("m1 holds it", () => holders().join() === "1");
      for (const name of ["m2", "m3"]) await must(1, "node", "resume", name);
      await settle();
    }
    const before = holder();
    t.equal(before, 1, "even the oldest node yields to the side with more nodes");
    hosts.cut(before);
    await until("both sides hold it", () => holders().length === 2 && answers());
    hosts.heal(before);
    await until("one node holds it", () => holders().length === 1);
    t.match(shell(neighbour.number, `ip neigh show ${address}`), `02:00:0a:62:00:0${holder()}`);
    await settle();
  });

  await step("a planned stop fails no request through HAProxy", async (t) => {
    await until("all tasks run", () => watch.hasSettled(6));
    const before = holder();
    writeFileSync(join(directory, "haproxy.cfg"), haproxyConfig);
    using _haproxy = hosts.open(neighbour.number, [
      "haproxy",
      "-q",
      "-db",
      "-f",
      join(directory, "haproxy.cfg"),
    ]);
    await until("HAProxy listens", () => fetchText(`http://${neighbour.address}`) !== "");
    const targets = [{ ...site, host: neighbour.address }, site];
    const load = hosts.startLoad({ targets, intervalMs: 20, keepAlive: true });
    await load.started;
    await must(before, "daemon-shutdown");
    t.equal(readiness(before), "shutting-down");
    t.notOk(holders().includes(before), "the address has left");
    await hosts.signalDaemon(before, "SIGTERM");
    await powerOff(before);
    await powerOn(before);
    await settle();
    const samples = await load.stop();
    const failed = samples.filter(({ status }) => status !== 200);
    t.same(
      failed.filter(({ target }) => target !== address),
      [],
    );
    t.comment(
      `${failed.length} of ${samples.length} requests failed, counting the floating address`,
    );
  });

  await step("it moves when its holder loses power", async (t) => {
    for (let round = 0; round < rounds; round += 1) {
      await until("all tasks run", () => watch.hasSettled(6));
      const before = holder();
      const load = hosts.startLoad({ targets: [site], intervalMs: 20, timeoutMs: 1_000 });
      await load.started;
      await powerOff(before);
      await movesFrom(before);
      const after = holder();
      await powerOn(before);
      t.comment(`answered ${longestSilenceMs(await load.stop())} ms after m${before} lost power`);
      await settle();
      t.same(holders(), [after], "the returning node does not take it back");
    }
  });

  await step("without a quorum, it follows the proxies and returns after a boot", async (t) => {
    const first = holder();
    const second = otherThan(first);
    const third = otherThan(first, second);
    for (const number of [second, third]) await hosts.signalDaemon(number, "SIGKILL");
    await until(
      "the quorum is lost",
      async () => !(await hosts.skeinJson<StatusView>(first, "status")).quorum.hasQuorum,
    );
    t.equal(readiness(first), "ready");
    signalProxy(first, "STOP");
    t.comment(`left a hung proxy after ${Math.round(await movesFrom(first))} ms`);
    signalProxy(first, "CONT");
    const dying = holder();
    signalProxy(dying, "KILL");
    t.comment(`left a dead proxy after ${Math.round(await movesFrom(dying))} ms`);
    const failing = holder();
    await powerOff(failing);
    await movesFrom(failing);
    for (const number of [...running]) await powerOff(number);
    await powerOn(3);
    await until("the only running node serves it", answers);
    for (const number of [1, 2]) await powerOn(number);
    await settle();
    t.same(holders(), [3]);
  });

  await step("removing its holder or the address releases it", async (t) => {
    await must(1, "node", "rm", "--force", "--yes", "m3");
    await movesFrom(3);
    await must(1, "node", "address", "rm");
    const runsKeepalived = (number: number) => shell(number, "pidof keepalived") !== "";
    await until("keepalived has stopped", () => !numbers.some(runsKeepalived));
    t.same(holders(), []);
  });

  await step("a hook is told before a planned stop ends", async (t) => {
    const file = join(directory, "call.json");
    const lastCall = () => JSON.parse(readFileSync(file, "utf8"));
    await must(1, "node", "address", "set", "--hook", "tee", file);
    hasWhole(t, lastCall(), { preferred: { name: "m1" }, nodes: [{ name: "m1" }, { name: "m2" }] });
    await must(1, "daemon-shutdown");
    hasWhole(t, lastCall(), { preferred: { name: "m2" }, nodes: [{ name: "m2" }] });
  });

  if (!t.passing())
    for (const number of numbers)
      t.comment(readFileSync(join(hosts.dataPath(number), "keepalived.log"), "utf8"));
});
