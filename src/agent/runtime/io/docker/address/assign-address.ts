// Puts a task's address on the interface of a container's network namespace.

import { readFile } from "node:fs/promises";
import { BlockList } from "node:net";
import { embeddedDnsAddress, hasEmbeddedDns } from "../../../../../lib/embedded-dns.ts";
import { CodedError, shellQuote } from "../../../../../lib/index.ts";
import { findProgram } from "../../../../../lib/io/find-program.ts";
import { openFile } from "../../../../../lib/io/open-file.ts";
import { runTool } from "../../../../../lib/io/run-tool.ts";
import { trackedSeconds } from "../../../../../model/spec/network/connection-tracking.ts";
import { hairpinSourceAddress } from "../../../../../model/spec/network/hairpin-address.ts";

const table = "ip skein_pod";

/** Set last. Each network namespace has its own, and the kernel gives the number no meaning. */
export const assignedFlag = { path: "/proc/sys/net/ipv4/conf/lo/tag", value: "7946" };

export type AddressAssignment = {
  /** The address of the task's slot. */
  readonly task: string;
  /** The address that the engine has assigned. */
  readonly bridge: string;
  /** The cluster's resolver. Absent for a sandbox, in which the proxy redirects DNS queries. */
  readonly resolver?: string;
};

/** A NAT rule, in the syntax of both tools. */
type NatRule = {
  readonly hook: keyof typeof hookPriorities;
  readonly nft: string;
  readonly iptables: string;
};

/** Later than the usual priorities, so that the container's own rules come first. */
const hookPriorities = { prerouting: -90, input: 110, output: -90, postrouting: 110 };

/** Returns what this host lacks to assign addresses, as a sentence fragment. */
export function findMissingTool(): string | undefined {
  const missing = ["nsenter", "ip"].find((tool) => findProgram(tool) === undefined);
  if (missing !== undefined) return `${missing} is not installed`;
  const hasFirewallTool = ["nft", "iptables"].some((tool) => findProgram(tool) !== undefined);
  return hasFirewallTool ? undefined : "neither nft nor iptables is installed";
}

/**
 * Programs see only the task's address, and the host sees only the one on the bridge. Does nothing
 * if it has succeeded before, and fails if the process exits before the end.
 */
export async function assignAddress(pid: number, assignment: AddressAssignment): Promise<void> {
  const missing = findMissingTool();
  if (missing !== undefined) throw new CodedError("not_installed", missing);
  // Held open, so that a reused pid cannot lead the commands to another namespace.
  await using namespace = await openFile(`/proc/${pid}/ns/net`);
  const { device, routes, hasEngineResolver } = await inspectNamespace(pid, assignment.bridge);
  const { task, bridge, resolver } = assignment;
  const rules = listAddressRules(assignment);
  // As the source of all routes, the task's address is also the one that a UDP server replies from
  // if it is bound to any address. Connection tracking would not recognize another.
  const routing = [
    `address replace ${task}/32 dev ${device}`,
    ...routes.map((route) => `route replace ${route} src ${task}`),
  ];
  if (resolver !== undefined && !hasEngineResolver) {
    rules.push(...listDnsRules(resolver));
    // Packets from 127.0.0.1 could not leave the namespace.
    routing.push(`route replace local ${embeddedDnsAddress} dev lo src ${task} table local`);
  }
  // Clustered servers advertise an address that they find on an interface, so the bridge address
  // becomes a local route. It stays on the interface if ARP cannot be set up for that.
  const hiding = [
    `route replace local ${bridge} dev ${device} metric 1`,
    `address flush dev ${device} to ${bridge}`,
  ];
  const script = [
    "set -e",
    `if [ "$(cat ${assignedFlag.path})" = ${assignedFlag.value} ]; then exit; fi`,
    `if ${formatArpSettings(device)}; then ${formatIpCommand([...routing, ...hiding])}`,
    `else ${formatIpCommand(routing)}; fi`,
    `${formatNftCommand(rules)} || ${formatIptablesCommand(rules)}`,
    `{ ${conntrackSettings}; } 2>/dev/null || true`,
    `test -e /proc/${pid}/ns/net`,
    `echo ${assignedFlag.value} > ${assignedFlag.path}`,
  ];
  const path = `/proc/${process.pid}/fd/${namespace.fd}`;
  await runTool("nsenter", [`--net=${path}`, "sh", "-c", script.join("\n")]);
}

/** Reads from /proc, because running `ip` would delay each container's start. */
async function inspectNamespace(pid: number, bridge: string) {
  const read = (name: string) => readFile(`/proc/${pid}/net/${name}`, "latin1");
  const [routeTable, trie, udp] = await Promise.all([read("route"), read("fib_trie"), read("udp")]);
  const routes = routeTable.trim().split("\n").slice(1).map(parseRoute);
  const link = routes.find((route) => leadsDirectlyTo(route, bridge));
  const isLocal = new RegExp(`-- ${RegExp.escape(bridge)}\\n +/32 host LOCAL`).test(trie);
  if (link === undefined || !isLocal)
    throw new Error(`Cannot find the address ${bridge} in the container's network.`);
  return {
    device: link.device,
    routes: routes.filter(({ device }) => device === link.device).map(formatRoute),
    hasEngineResolver: hasEmbeddedDns(udp),
  };
}

type Route = {
  readonly device: string;
  readonly destination: string;
  readonly prefixLength: number;
  readonly gateway: string | undefined;
  readonly metric: number;
};

/** Parses a line of `/proc/net/route`, whose addresses are little-endian hexadecimal. */
function parseRoute(line: string): Route {
  const [device = "", destination = "", gateway = "", , , , metric, mask = ""] = line.split(/\s+/);
  const parseAddress = (hex: string) => Buffer.from(hex, "hex").reverse().join(".");
  return {
    device,
    destination: parseAddress(destination),
    prefixLength: Math.clz32(~Buffer.from(mask, "hex").readUInt32LE()),
    gateway: gateway === "00000000" ? undefined : parseAddress(gateway),
    metric: Number(metric),
  };
}

function leadsDirectlyTo({ destination, prefixLength, gateway }: Route, address: string): boolean {
  const subnet = new BlockList();
  subnet.addSubnet(destination, prefixLength);
  return gateway === undefined && subnet.check(address);
}

function formatRoute({ device, destination, prefixLength, gateway, metric }: Route): string {
  const via = gateway === undefined ? "" : ` via ${gateway}`;
  return `${destination}/${prefixLength}${via} dev ${device} metric ${metric}`;
}

/**
 * Makes ARP answer for the bridge address, and send no request from the task's address, which the
 * host may discard.
 */
function formatArpSettings(device: string): string {
  const settings = [
    ...["all", device].flatMap((name) => [`conf/${name}/arp_ignore`, `conf/${name}/arp_announce`]),
    `neigh/${device}/ucast_solicit`,
  ];
  return settings.map((path) => `echo 0 > /proc/sys/net/ipv4/${path}`).join(" && ");
}

/**
 * A packet outside the TCP window would stay untranslated, and reset its connection. Closed
 * connections would fill the table of a busy server, since they are kept for two minutes. A half-closed
 * one would be forgotten after a minute.
 */
const conntrackSettings = [
  "echo 1 > /proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal",
  "echo 5 > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_time_wait",
  `echo ${trackedSeconds} > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_fin_wait`,
  `echo ${trackedSeconds} > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait`,
].join("; ");

function listAddressRules({ task, bridge, resolver }: AddressAssignment): NatRule[] {
  const rules: NatRule[] = [
    {
      hook: "prerouting",
      nft: `ip daddr ${bridge} dnat to ${task}`,
      iptables: `-d ${bridge} -j DNAT --to ${task}`,
    },
    {
      hook: "postrouting",
      nft: `oif != lo ip saddr ${task} snat to ${bridge}`,
      iptables: `! -o lo -s ${task} -j SNAT --to ${bridge}`,
    },
  ];
  if (resolver === undefined) return rules;
  // A task that reaches itself through its service sees its own address as the client.
  const hairpin = hairpinSourceAddress(resolver);
  rules.push({
    hook: "input",
    nft: `ip saddr ${hairpin} snat to ${task}`,
    iptables: `-s ${hairpin} -j SNAT --to ${task}`,
  });
  return rules;
}

function listDnsRules(resolver: string): readonly NatRule[] {
  return ["udp", "tcp"].map((protocol) => ({
    hook: "output",
    nft: `ip daddr ${embeddedDnsAddress} ${protocol} dport 53 dnat to ${resolver}`,
    iptables: `-d ${embeddedDnsAddress} -p ${protocol} --dport 53 -j DNAT --to ${resolver}`,
  }));
}

function formatIpCommand(commands: readonly string[]): string {
  return `echo ${shellQuote(commands.join("\n"))} | ip -4 -batch -`;
}

function formatNftCommand(rules: readonly NatRule[]): string {
  const script = [`add table ${table}`];
  for (const [hook, group] of Map.groupBy(rules, (rule) => rule.hook)) {
    const type = `type nat hook ${hook} priority ${hookPriorities[hook]}`;
    script.push(`add chain ${table} ${hook} { ${type}; }`);
    script.push(...group.map(({ nft }) => `add rule ${table} ${hook} ${nft}`));
  }
  return `{ command -v nft && nft '${script.join("; ")}'; }`;
}

function formatIptablesCommand(rules: readonly NatRule[]): string {
  const lines = rules.map(({ hook, iptables }) => `-A ${hook.toUpperCase()} ${iptables}`);
  const input = ["*nat", ...lines, "COMMIT"].join("\n");
  return `echo ${shellQuote(input)} | iptables-restore --wait --noflush`;
}
