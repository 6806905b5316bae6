// recorded/ holds the kernel's rules as listed under ufw, firewalld 2.5 (its input chains) and a
// hand-written nftables table.

import { readFileSync } from "node:fs";
import t from "tap";
import { startBlockedPortMonitor } from "../../../src/features/firewall/blocked/blocked-port-monitor.ts";
import {
  type InboundPort,
  warnOfBlockedPorts,
} from "../../../src/features/firewall/blocked/blocked-ports.ts";
import type { PacketFilter } from "../../../src/features/firewall/blocked/packet-filter.ts";
import { parseIptables } from "../../../src/features/firewall/blocked/parse-iptables.ts";
import { parseNftables } from "../../../src/features/firewall/blocked/parse-nftables.ts";
import { readFilters } from "../../../src/features/firewall/io/other-firewalls.ts";
import { Cell, silentLogger } from "../../../src/lib/index.ts";
import { maxReasonLength } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const recorded = (name: string) =>
  readFileSync(new URL(`recorded/${name}.txt`, import.meta.url), "utf8");
const ufw = [parseIptables(recorded("ufw"))];
const disabled = [parseIptables(recorded("ufw-disabled"))];
const firewalld = parseNftables(recorded("firewalld"));

function tcp(first: number, last = first): InboundPort {
  return { protocol: "tcp", first, last, device: "eth0", address: "10.92.0.1", isFromPeer: false };
}
const udp = (first: number, last = first): InboundPort => ({
  ...tcp(first, last),
  protocol: "udp",
});
const warnings = (filters: readonly PacketFilter[], ...ports: InboundPort[]) =>
  filters.flatMap((filter) => warnOfBlockedPorts(filter, ports));
const commands = (...args: Parameters<typeof warnings>) =>
  warnings(...args).map(({ details }) => details.command);

t.test("ufw: only the blocked part of a port or range is reported", async (t) => {
  t.strictSame(
    commands(ufw, ...[22, 53, 443, 5432, 6000, 8085].map((port) => tcp(port)), udp(5000, 5010)),
    [],
  );
  t.strictSame(commands(ufw, tcp(5000), udp(4990, 5500)), [
    "sudo ufw allow 5000/tcp && sudo ufw allow 4990:4999/udp && sudo ufw allow 5011:5500/udp",
  ]);
  t.strictSame(commands(ufw, { ...tcp(6000), address: "10.92.0.2" }), ["sudo ufw allow 6000/tcp"]);
  t.strictSame(commands(ufw, { ...tcp(9000), device: "wg0" }), []);
  t.match(warnings(ufw, tcp(8080, 8085))[0]?.message, /port 8081\/tcp\. Remove the rule/);
  t.strictSame(commands(disabled, tcp(1, 65_535)), []);
});

t.test("firewalld: the command names the zone of the interface", async (t) => {
  t.strictSame(commands(firewalld, tcp(80), tcp(5432), tcp(8082), udp(5000, 5010)), []);
  const flags = "--zone=public --add-port=443/tcp --add-port=5011-5020/udp";
  t.strictSame(commands(firewalld, tcp(443), udp(5000, 5020)), [
    `sudo firewall-cmd ${flags} && sudo firewall-cmd --permanent ${flags}`,
  ]);
  t.match(commands(firewalld, { ...tcp(9000), device: "eth1" })[0], /--zone=internal /);
  t.match(warnings(firewalld, tcp(8081))[0]?.message, /Remove the rule.*--zone=public/);
});

t.test("a trusted network opens the cluster port, but no published port", async (t) => {
  t.equal(commands(firewalld, tcp(7000)).length, 1);
  t.strictSame(commands(firewalld, { ...tcp(7000), isFromPeer: true }), []);
  t.match(warnings(ufw, { ...tcp(7000), isFromPeer: true })[0]?.message, /cluster port 7000\/tcp/);
});

t.test("hand-written iptables and nftables rules are traced too", async (t) => {
  const iptables = parseIptables(`-P INPUT ACCEPT
-A INPUT -j flood
-A INPUT -p tcp -m state --state NEW -m tcp --dport 22 -m comment --comment "not -j DROP" -j ACCEPT
-A INPUT -j LOG
-A INPUT ! -i lo -j REJECT --reject-with icmp-host-prohibited
-A flood -m limit --limit 100/sec -j RETURN
-A flood -j DROP`);
  t.strictSame(commands([iptables], tcp(22), tcp(80)), [
    "sudo iptables -I INPUT -p tcp --dport 80 -j ACCEPT",
  ]);
  const nftables = await readFilters(async (tool) =>
    tool === "nft" ? recorded("nftables") : Promise.reject(new Error("not installed")),
  );
  t.strictSame(commands(nftables, tcp(22), udp(53), tcp(8080, 8082), tcp(9000)), [
    "sudo nft insert rule inet filter input tcp dport 9000 accept",
  ]);
});

t.test("a node port that the proxy refuses does not count as blocked", async (t) => {
  const own = parseIptables(`-P INPUT ACCEPT
-A INPUT -j SKEIN
-A SKEIN -j SKEIN-198.18.0.1-NEW
-A SKEIN-198.18.0.1-NEW -p tcp --dport 30000 -j REJECT`);
  t.strictSame(commands([own], tcp(30_000)), []);
});

t.test("a node report truncates no command", async (t) => {
  const ports = Array.from({ length: 20 }, (_, index) =>
    tcp(20_000 + 10 * index, 20_005 + 10 * index),
  );
  const all = warnings([...ufw, ...firewalld, ...parseNftables(recorded("nftables"))], ...ports);
  t.equal(all.length, 15);
  t.ok(all.every(({ message }) => message.length <= maxReasonLength));
});

function monitorHost(manager: "absent" | "inactive" | "active") {
  const host = { manager, filters: disabled, reads: 0, wakeups: 0 };
  const [clock, ports] = [new VirtualClock(), new Cell([tcp(9000)])];
  const monitor = startBlockedPortMonitor({
    watch: [ports],
    ports: () => ports.get(),
    detectManager: () => {
      host.wakeups += 1;
      return host.manager;
    },
    readFilters: async () => {
      host.reads += 1;
      return host.filters;
    },
    clock,
    logger: silentLogger,
  });
  return { host, clock, ports, ...monitor };
}

t.test("without a firewall, the rules are read only when the ports change", async (t) => {
  await using monitor = monitorHost("absent");
  const { host, clock, ports } = monitor;
  await clock.advance(86_400_000);
  t.match(host, { reads: 1, wakeups: 1 });
  for (const port of [9000, 9001]) {
    ports.set([tcp(port)]);
    await clock.advance(2_000);
  }
  t.equal(host.reads, 2);
});

t.test("a warning appears when ufw is enabled, and clears when the port is opened", async (t) => {
  await using monitor = monitorHost("inactive");
  const { host, clock } = monitor;
  await clock.advance(300_000);
  t.equal(host.reads, 1);
  Object.assign(host, { manager: "active", filters: ufw });
  await clock.advance(31_000);
  t.equal(monitor.warnings()[0]?.reason, "port_blocked");
  host.filters = [
    parseIptables(`${recorded("ufw")}-A ufw-user-input -p tcp --dport 9000 -j ACCEPT`),
  ];
  await clock.advance(6_000);
  t.strictSame(monitor.warnings(), []);
});
