// Breaks one node after another halfway, and uses the floating address from the hosts' router.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { versionedToolPath, versionedToolsMissing } from "../../../scripts/versioned-tools.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { ClusterObserver, defaultSocket } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { neighbour, type Sample, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const keepalivedPath = "/usr/sbin/keepalived";
const missing = [keepalivedPath, "/usr/sbin/nft"].find((path) => !isInstalled(path));
const skip =
  testHostsUnavailable() ??
  versionedToolsMissing("newest") ??
  (missing ? `needs ${missing}` : false);
const address = "10.98.0.100";
const timeoutMs = 60_000;
/** Requests in a row that must succeed. They take a few advertisement intervals. */
const steadyRequests = 20;

/** Shell scripts for the faulty host, in which `$own` is its address. */
type Fault = { readonly name: string; readonly inject: string; readonly repair: string };

/** ARP still passes, so the host can draw traffic that it cannot serve. */
function dropPackets(name: string, hook: "input" | "output", ...matches: string[]): Fault {
  const device = hook === "input" ? "iifname eth0" : "oifname eth0";
  const rules = matches.map((match) => `${device} ${match} drop;`).join(" ");
  const chain = `chain drops { type filter hook ${hook} priority -10; ${rules} }`;
  return {
    name,
    inject: `echo 'table inet fault { ${chain}; }' | nft -f -`,
    repair: "nft delete table inet fault",
  };
}

const proxyPid = "$(ss -Hltnp sport = 7946 | grep -oP 'pid=\\K\\d+' | head -1)";
const lostAddress: Fault = {
  name: "lost address",
  inject: "ip address del $own/24 dev eth0",
  repair: `ip address add $own/24 dev eth0; ip route replace default via ${neighbour.address}`,
};
const blockedPort = dropPackets(
  "blocked cluster port",
  "input",
  "tcp dport 7946",
  "tcp sport 7946",
);
const inboundLoss = dropPackets("inbound loss", "input", "");
const outboundLoss = dropPackets("outbound loss", "output", "");
const frozenProxy: Fault = {
  name: "frozen proxy",
  inject: `echo ${proxyPid} >/run/frozen.pid; kill -STOP $(cat /run/frozen.pid)`,
  repair: "kill -CONT $(cat /run/frozen.pid)",
};

/** A cluster with a floating address. The site `mN.test` has its only replica on the node `mN`. */
class AddressCluster {
  readonly #hosts: TestHosts;
  readonly #watch: ClusterObserver;
  readonly #numbers: readonly number[];

  constructor(t: Test, hosts: TestHosts, numbers: readonly number[]) {
    this.#hosts = hosts;
    this.#numbers = numbers;
    this.#watch = new ClusterObserver(t, hosts, numbers);
  }

  async start(t: Test, siteNodes: readonly number[]): Promise<void> {
    // The other hosts have the installed version.
    this.shell(2, `mount --bind ${versionedToolPath("newest", "keepalived")} ${keepalivedPath}`);
    await this.#watch.startCluster();
    const services = siteNodes.map((number) => [
      `web${number}`,
      {
        image: "skein-test/web:1",
        deploy: { placement: { constraints: [`node.hostname==m${number}`] } },
        "x-ingress": [{ host: `m${number}.test`, port: 80, tls: "off" }],
      },
    ]);
    const file = join(shortDirectory(t), "compose.yaml");
    writeFileSync(file, JSON.stringify({ name: "shop", services: Object.fromEntries(services) }));
    await this.skein("up", "-f", file);
    await this.skein("node", "address", "set", address);
  }

  async skein(...args: readonly string[]): Promise<string> {
    return await this.skeinOn(1, ...args);
  }

  async skeinOn(number: number, ...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.#hosts.skein(number, ...args);
    if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stderr}`);
    return stdout;
  }

  shell(number: number, script: string): string {
    const argv = ["sh", "-ec", `own=${this.#hosts.address(number)}; ${script}`];
    const { status, stdout, stderr } = this.#hosts.exec(number, argv);
    if (status !== 0) throw new Error(`${script}: ${stderr}`);
    return stdout;
  }

  /** The hosts that have the address on their interface. */
  holders(): readonly number[] {
    const isHolder = (number: number) => this.shell(number, `ip address show to ${address}`) !== "";
    return this.#numbers.filter((number) => this.#hosts.isPoweredOn(number) && isHolder(number));
  }

  async status(from: number) {
    const client = createApiClient(socketTransport(this.#hosts.pathOf(from, defaultSocket)));
    const view = await client.call("status", { signal: AbortSignal.timeout(timeoutMs) });
    const reasons = (view.attention ?? []).map(({ reason }) => reason);
    return {
      holders: view.publicAddress?.holders.join(),
      alerts: reasons.filter((reason) => reason.startsWith("address_")),
    };
  }

  async until(what: string, test: () => boolean | Promise<boolean>): Promise<void> {
    const describe = () =>
      this.#numbers.map((number) => `m${number}:\n${this.log(number).slice(-2_000)}`).join("\n");
    await this.#watch.until(what, timeoutMs, test, { describe, pollMs: 500 });
  }

  log(number: number): string {
    return readFileSync(join(this.#hosts.dataPath(number), "keepalived.log"), "utf8");
  }

  /** Waits until every node could take the address, and returns its holder. */
  async settle(): Promise<number> {
    const config = "/run/skein/skein-keepalived/keepalived.conf";
    const standsBy = async (number: number) =>
      (await this.#watch.seesAllReady(number)) &&
      this.shell(number, `grep -s nopreempt ${config} || true`) !== "" &&
      /BACKUP|MASTER/.test(
        this.log(number)
          .match(/Entering \w+ STATE/gi)
          ?.at(-1) ?? "",
      );
    await this.until("all nodes stand by", async () => {
      const results = await Promise.all(this.#numbers.map(standsBy));
      return results.every(Boolean) && this.holders().length === 1;
    });
    return this.holders()[0] ?? 0;
  }

  /** Makes sure that another node than `number` is the holder, and returns that node. */
  async moveAwayFrom(number: number): Promise<number> {
    const holder = await this.settle();
    if (holder !== number) return holder;
    this.shell(number, lostAddress.inject);
    await this.until("the address moves", () => this.holders().some((other) => other !== number));
    this.shell(number, lostAddress.repair);
    return await this.settle();
  }

  async answersSteadily(siteNode: number): Promise<boolean> {
    const request = `curl -sf --noproxy '*' -m 1 -H 'Host: m${siteNode}.test' http://${address}/`;
    const script = `for _ in $(seq ${steadyRequests}); do ${request}; sleep 0.1; done`;
    return (await this.#hosts.execAsync(neighbour.number, ["sh", "-ec", script])).status === 0;
  }

  /**
   * Injects a fault, and waits until a healthy node serves the site of `siteNode`, and `status`
   * there names that node. Prints how long the address did not answer.
   */
  async survive(t: Test, fault: Fault, faulty: number, siteNode: number): Promise<void> {
    await this.until("the site is served", () => this.answersSteadily(siteNode));
    const target = { host: address, port: 80, hostHeader: `m${siteNode}.test` };
    const load = this.#hosts.startLoad({ targets: [target], intervalMs: 100, timeoutMs: 1_000 });
    await load.started;
    const injectedAtMs = performance.now();
    this.shell(faulty, fault.inject);
    try {
      await this.until("the cluster has noticed", async () => {
        // A frozen proxy leaves the connections that its daemon has opened.
        return fault === frozenProxy || !(await this.#watch.seesAllReady(siteNode));
      });
      const healthyHolders = () => this.holders().filter((number) => number !== faulty);
      await this.until("a healthy node serves the address, and status names it", async () => {
        if (healthyHolders().length !== 1 || !(await this.answersSteadily(siteNode))) return false;
        return (await this.status(siteNode)).holders === `m${healthyHolders().join()}`;
      });
      t.strictSame((await this.status(siteNode)).alerts, [], "no alert about the address");
      // A host that hears nothing cannot tell that it is not the last survivor.
      if (fault !== inboundLoss)
        t.strictSame(this.holders(), healthyHolders(), "the faulty node does not have it");
    } finally {
      const elapsedMs = performance.now() - injectedAtMs;
      const seconds = (findRecoveryMs(await load.stop(), elapsedMs) / 1_000).toFixed(1);
      t.comment(`${t.name}: the address answers after ${seconds} s`);
      this.shell(faulty, fault.repair);
    }
  }
}

/** The time from a fault to the last request that failed. The load ended `elapsedMs` after it. */
function findRecoveryMs(samples: readonly Sample[], elapsedMs: number): number {
  const lastFailure = samples.findLast(({ status }) => status !== 200);
  if (lastFailure === undefined) return 0;
  const faultAtMs = (samples.at(-1)?.atMs ?? 0) - elapsedMs;
  return lastFailure.atMs - faultAtMs;
}

const long = { timeout: 900_000 };
t.setTimeout(1_800_000);

t.test("of three nodes, one that can serve has the address", { skip, ...long }, async (t) => {
  const numbers = [1, 2, 3];
  await using hosts = await TestHosts.start(3);
  const cluster = new AddressCluster(t, hosts, numbers);
  await cluster.start(t, numbers);
  const oldestExcept = (excluded: number) => (excluded === 1 ? 2 : 1);

  for (const fault of [lostAddress, blockedPort, inboundLoss, outboundLoss, frozenProxy]) {
    await t.test(`${fault.name} on the holder`, long, async (t) => {
      const holder = await cluster.settle();
      await cluster.survive(t, fault, holder, oldestExcept(holder));
    });
    await t.test(`${fault.name} on another node`, long, async (t) => {
      // The oldest node has the highest priority, so its faults do the most harm.
      const holder = await cluster.moveAwayFrom(1);
      await cluster.survive(t, fault, 1, holder);
    });
  }

  await t.test("a cut-off holder that cannot yield is named in an alert", long, async (t) => {
    const holder = await cluster.settle();
    const witness = oldestExcept(holder);
    // Without its daemon, it does not lower its priority.
    hosts.freezeDaemon(holder, "SIGSTOP");
    t.teardown(() => hosts.freezeDaemon(holder, "SIGCONT"));
    cluster.shell(holder, blockedPort.inject);
    await cluster.until("an alert", async () => (await cluster.status(witness)).alerts.length > 0);
    t.strictSame(await cluster.status(witness), {
      holders: `m${holder}`,
      alerts: ["address_holder_unready"],
    });
    t.strictSame(cluster.holders(), [holder]);
    t.comment(await cluster.skeinOn(witness, "status"));
    t.comment(await cluster.skeinOn(witness, "node", "address", "show"));
  });
});

t.test("of two nodes, the one that can serve has the address", { skip, ...long }, async (t) => {
  await using hosts = await TestHosts.start(2);
  const cluster = new AddressCluster(t, hosts, [1, 2]);
  await cluster.start(t, [1, 2]);
  const otherThan = (number: number) => 3 - number;

  await t.test("inbound loss on the holder", long, async (t) => {
    const holder = await cluster.settle();
    await cluster.survive(t, inboundLoss, holder, otherThan(holder));
  });

  await t.test("inbound loss on the other node", long, async (t) => {
    const holder = await cluster.settle();
    await cluster.survive(t, inboundLoss, otherThan(holder), holder);
  });

  await t.test("blocked cluster port on a holder without replicas", long, async (t) => {
    const holder = await cluster.settle();
    await cluster.skein("scale", `shop/web${holder}=0`);
    await cluster.survive(t, blockedPort, holder, otherThan(holder));
  });

  await t.test("the last survivor keeps the address without a gap", long, async (t) => {
    const holder = await cluster.settle();
    const logLength = cluster.log(holder).length;
    const newLog = () => cluster.log(holder).slice(logLength);
    await hosts.kill(otherThan(holder));
    await cluster.until("it lowers its priority", () => newLog().includes("Reloading"));
    await cluster.until("the site is served", () => cluster.answersSteadily(holder));
    t.notMatch(newLog(), /Entering (BACKUP|FAULT)/i);
    t.strictSame(await cluster.status(holder), { holders: `m${holder}`, alerts: [] });
  });
});
