import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { FirewallPort, FirewallView } from "../../../src/api/contract/index.ts";
import { hasWhole } from "../../match-whole.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { outsidePort } from "../discovery/outside.ts";
import { probeImage, probeService } from "../discovery/probe.ts";
import { neighbour } from "../test-hosts.ts";

const skip = notLong ?? clusterUnavailable() ?? (!existsSync("/usr/sbin/ufw") && "needs ufw");
const timeout = 600_000;

type HookPayload = Record<"ports" | "open" | "close", FirewallPort[]> & {
  nodes: { address: string }[];
};

t.test("the firewall on three hosts", { skip, timeout }, async (t) => {
  const hook = join(shortDirectory(t), "hook");
  writeFileSync(hook, '#!/bin/sh\ncat >>"$0.log"\n', { mode: 0o755 });
  const hookPayloads = (): HookPayload[] =>
    readFileSync(`${hook}.log`, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
  const cluster = await ProbeCluster.start(t, { firstDaemon: [`--firewall-hook=${hook}`] });
  const { hosts, watch, directory, probes } = cluster;
  const outside = cluster.on(neighbour.number);
  const at = (number: number, port: number) => `${hosts.address(number)}:${port}`;
  const isOpen = async (number: number, port: number, protocol?: "udp") =>
    (await outside.connect(at(number, port), protocol)).error === undefined;
  const firewall = (number: number, ...args: string[]) =>
    hosts.skeinJson<FirewallView>(number, "firewall", ...args);
  const sh = (number: number, line: string) => cluster.run(number, "sh", "-ec", line);
  const start = (number: number, ...argv: string[]) =>
    hosts.spawn(number, argv, { logFile: join(directory, "programs") });
  const rules = (number: number) => sh(number, "nft list table inet skein_firewall");

  // Start processes that Skein does not manage. SSH is recognised by its process name.
  copyFileSync(join(probes, "musl"), join(directory, "sshd"));
  start(1, join(directory, "sshd"), "serve", "ssh", "2222");
  for (const number of numbers) start(number, join(probes, "musl"), "serve", "own", "9000", "9100");
  await sh(1, `docker run -d -p 9200:7000 ${probeImage} /musl serve unmanaged 7000`);
  for (const port of [2222, 9000, 9200]) await cluster.untilReachable(outside, at(1, port));
  using earlier = outside.hold(at(1, 9000), "tcp");
  await earlier.send("before");

  // Its confirmation period elapses while the other hosts are tested.
  await firewall(3, "enable");
  await hosts.signalDaemon(3, "SIGKILL");
  t.notOk(await isOpen(3, 9000), "unconfirmed rules stay active without the daemon");

  for (const number of [1, 2]) {
    t.has(await firewall(number, "enable", "--allow=9100"), { state: "trial" });
    hasWhole(t, await firewall(number, "confirm"), { state: "on", warnings: [] });
  }
  const ports = ["8080:7000", "8053:7000/udp", "7001"];
  const services = {
    web: probeService("serve web 7000 7001", [1], { ports, "x-ingress": ["web.test:7000"] }),
    db: probeService("serve db 7000", [2]),
  };
  const output = await cluster.up("shop", { services });

  await t.test(
    "only published ports, the cluster port and SSH are open",
    { timeout },
    async (t) => {
      const [task] = await cluster.tasks("shop/web");
      const chosen = Number(/(\d+)->7001/.exec(String(task?.ports))?.[1]);
      for (const port of [8080, chosen, 2222, 9100]) t.ok(await isOpen(1, port), `${port} is open`);
      t.ok((await isOpen(2, 8080)) && (await isOpen(2, 8053, "udp")), "through another node");
      const others = [isOpen(1, 9000), isOpen(1, 9100, "udp"), isOpen(1, 9200)];
      t.strictSame(await Promise.all(others), [false, false, false]);
      t.has(await earlier.send("after"), { text: "after" }, "an open connection stays");
      const web = await cluster.inside("shop/web");
      t.has(await web.connect("db:7000"), { by: "db" }, "service discovery works");
      t.has(
        await web.connect(at(neighbour.number, outsidePort)),
        { by: "outside" },
        "outbound connections work",
      );
    },
  );

  await t.test("the hook receives the open ports and the nodes' addresses", async (t) => {
    t.match(output, "8080");
    const last = hookPayloads().at(-1);
    t.strictSame(last?.ports, (await firewall(1, "status")).ports);
    t.strictSame(
      last?.nodes.map(({ address }) => address),
      numbers.map((number) => hosts.address(number)),
    );
    t.ok(hookPayloads().some(({ open }) => open.some(({ first }) => first === 8080)));
  });

  await t.test(
    "with ufw, a port is open only if both firewalls allow it",
    { timeout },
    async (t) => {
      await sh(
        2,
        "cp -a /etc/ufw /run/ufw; : >/run/ufw/sysctl.conf; mount --bind /run/ufw /etc/ufw",
      );
      await sh(2, "ufw logging off; ufw allow 7946,8080,9000/tcp; ufw --force enable");
      const open = await Promise.all([8080, 9000, 9100].map((port) => isOpen(2, port)));
      t.strictSame(open, [true, false, false]);
      await sh(2, "ufw delete allow 7946,8080,9000/tcp; ufw allow 7946,9000/tcp");
      const warnings = async () => (await firewall(2, "status")).warnings.join();
      t.match(await warnings(), /sudo ufw allow 8080\/tcp/);
      t.notOk(await isOpen(2, 8080), "a reported port stays closed");
      await sh(2, "ufw allow 8080/tcp");
      t.notMatch(await warnings(), /8080\/tcp/);
      await sh(2, "ufw disable");
      t.notOk(await isOpen(2, 9000), "disabling ufw removes only its own rules");
    },
  );

  await t.test("unconfirmed rules expire, even without a daemon", { timeout }, async (t) => {
    await watch.until("the port is open again", 60_000, () => isOpen(3, 9000));
    hosts.startDaemon(3);
    await cluster.untilHealthy();
    t.match(await hosts.skein(3, "firewall", "confirm"), {
      stderr: /No firewall rules are awaiting confirmation/,
    });
    await watch.until(
      "the table is gone",
      10_000,
      async () => !(await sh(3, "nft list tables")).includes("skein_firewall"),
    );
  });

  await t.test(
    "confirmed rules outlive the daemon, and are restored when it starts",
    { timeout },
    async (t) => {
      await hosts.signalDaemon(2, "SIGTERM");
      t.notOk(await isOpen(2, 9000));
      await sh(2, "nft delete table inet skein_firewall");
      hosts.startDaemon(2);
      await cluster.untilHealthy();
      await cluster.untilReachable(outside, at(2, 8080));
      t.strictSame([await isOpen(2, 9000), await isOpen(2, 9100)], [false, true]);
    },
  );

  await t.test("a port closes with its service", { timeout }, async (t) => {
    t.match(await rules(1), "8080");
    await cluster.skein("rm", "shop/web");
    await watch.until("the rule is gone", 10_000, async () => !(await rules(1)).includes("8080"));
    await watch.until("the hook is called", 10_000, () =>
      hookPayloads().some(({ close }) => close.some(({ first }) => first === 8080)),
    );
    t.comment(await cluster.skein("firewall", "disable"));
    t.ok(await isOpen(1, 9200), "disabling the firewall reopens the port");
  });
});
