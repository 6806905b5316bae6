import type { OpenPort } from "../../api/contract/index.ts";
import { portsText } from "../../model/spec/index.ts";
import type { NftChain, NftSet, NftTable } from "../../proxy/discovery/index.ts";
import { type Exceptions, interfaceName } from "./exceptions.ts";

export const firewallTableName = "inet skein_firewall";

export type FirewallRules = {
  readonly ports: readonly OpenPort[];
  /** Of containers: what they may call is decided by the rules for names. */
  readonly bridges: readonly string[];
  /** Absent: once the trial is over, all is let in. */
  readonly confirmed: Exceptions | undefined;
  readonly tried: Exceptions | undefined;
};

const alwaysLetIn = [
  "ct state established,related accept",
  "iif lo accept",
  "iifname @bridges accept",
  // Opens nothing, and may belong to a connection from before the kernel followed any.
  "tcp flags & (syn | ack) != syn accept",
  "meta l4proto { icmp, igmp, ipv6-icmp } accept",
  // The answers of DHCP come from another address than the one that was asked.
  "meta nfproto ipv4 udp sport 67 udp dport 68 accept",
  "ip6 daddr fe80::/10 udp dport 546 accept",
];

/**
 * What is tried holds while the set `trial` has elements. The kernel lets them expire, so no
 * process has to be alive to take the rules back.
 */
export function firewallTable(rules: FirewallRules, trialLeftMs: number): NftTable {
  const { ports, bridges, confirmed, tried } = rules;
  const everywhere = (protocol: string): NftSet => ({
    type: "inet_service; flags interval; auto-merge",
    elements: ports.filter((port) => port.protocol === protocol && !port.address).map(rangeOf),
  });
  // A timeout of 0 is none, and the kernel rounds down to its ticks.
  const timeout = `timeout ${Math.max(10, Math.round(trialLeftMs))}ms`;
  const sets: Record<string, NftSet> = {
    tcp_ports: everywhere("tcp"),
    udp_ports: everywhere("udp"),
    bridges: { type: "ifname", elements: bridges.map((name) => `"${name}"`) },
    trial: {
      type: "nf_proto; flags timeout",
      elements: tried ? [`ipv4 ${timeout}`, `ipv6 ${timeout}`] : [],
    },
  };
  const chains: Record<string, NftChain> = {
    // Before the engine, at -100, turns its own published ports away from the input hook.
    arriving: {
      hook: "filter hook prerouting priority -140",
      rules: ["ct state established,related accept", "fib daddr type local goto judge"],
    },
    // Broadcasts and multicasts, of which only now it is clear that they are for this machine.
    entering: {
      hook: "filter hook input priority 10",
      rules: ["ct status dnat accept", "goto judge"],
    },
    judge: {
      rules: [
        ...alwaysLetIn,
        "tcp dport @tcp_ports accept",
        "udp dport @udp_ports accept",
        ...ports.filter(({ address }) => address).map(acceptPort),
        "meta nfproto @trial goto tried",
        "goto confirmed",
      ],
    },
    tried: denyingAllBut(tried),
    confirmed: denyingAllBut(confirmed),
  };
  return {
    name: firewallTableName,
    sets: new Map(Object.entries(sets)),
    chains: new Map(Object.entries(chains)),
  };
}

function denyingAllBut(exceptions: Exceptions | undefined): NftChain {
  if (exceptions === undefined) return { rules: [] };
  const { allowed, trusted } = exceptions;
  return { rules: [...allowed.map(acceptPort), ...trusted.map(acceptSource), "counter drop"] };
}

function acceptPort(port: OpenPort): string {
  const at = port.address === undefined ? "" : `${familyOf(port.address)} daddr ${port.address} `;
  return `${at}${port.protocol} dport ${rangeOf(port)} accept`;
}

function acceptSource(source: string): string {
  return interfaceName.test(source)
    ? `iifname "${source}" accept`
    : `${familyOf(source)} saddr ${source} accept`;
}

function rangeOf({ first, last }: OpenPort): string {
  return portsText(first, last - first + 1);
}

function familyOf(address: string): string {
  return address.includes(":") ? "ip6" : "ip";
}
