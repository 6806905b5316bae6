// Compiles a NAT plan into nftables tables. Object names are fixed by earlier releases: `doors` are
// the proxy's listeners, `calls` are service connections, and `fixed` addresses are virtual IPs.

import { defaultAddressRange, numberToIpv4, parseCidr } from "../../model/state/index.ts";
import type { NftChain, NftSet, NftTable } from "./nft-script.ts";
import { type Circle, type Shortcut, sealedSubnets, type Wiring } from "./wiring.ts";

const usualResolver = numberToIpv4(parseCidr(defaultAddressRange).first + 1);

/** Returns a resolver's table name. Each daemon on a host has its own resolver and table. */
export function tableNameOf(resolver: string): string {
  return resolver === usualResolver ? "skein" : `skein_${word(resolver)}`;
}

/** Extracts the resolver address from a table name. Undefined for another program's table. */
export function resolverOfTable(name: string): string | undefined {
  if (name === "skein") return usualResolver;
  return /^skein_(\d+(?:_\d+){3})$/.exec(name)?.[1]?.replaceAll("_", ".");
}

/** A dynamic set in which the kernel counts denied packets by container and virtual IP. */
export const refusedSet = "refused";

type Part = {
  readonly sets?: Readonly<Record<string, NftSet>>;
  readonly chains?: Readonly<Record<string, NftChain>>;
};

/**
 * Short conntrack timeouts. By default, a connection attempt to a vanished container stays mapped
 * for two minutes, as does any later one from the same port. With one second, the retransmitted SYN
 * is balanced again.
 *
 * Closed connections expire equally fast. When a container stops, the engine lists its conntrack
 * entries and deletes them one by one. With thousands of entries, some source ports have been
 * reused by then, and those new connections lose their translation and hang.
 */
const timeouts = {
  brief: "protocol tcp; l3proto ip; policy = { syn_sent: 1, time_wait: 1, close: 1 }",
};

/**
 * Builds the table that sends connections to the proxy or a local container, and rejects the rest.
 */
export function ipTable(wiring: Wiring, { hasTimeouts = true } = {}): NftTable {
  const table = tableOf(`ip ${tableNameOf(wiring.resolver)}`, [
    doors(wiring),
    callers(wiring),
    ...wiring.circles.map(callsOfCircle),
    shortcuts(wiring),
    sources(wiring, hasTimeouts),
    guard(wiring),
    ...neighbours(wiring, "goto refuse"),
    forwarding(wiring),
  ]);
  return hasTimeouts ? { ...table, timeouts } : table;
}

/** Builds the bridge table, since frames within one bridge can bypass the IP rules. */
export function bridgeTable(wiring: Wiring): NftTable {
  // There is no conntrack here. Only the first TCP packet is filtered, so that replies pass.
  const rules = [
    "tcp flags & (syn | ack) != syn accept",
    "ip daddr @containers goto between",
    ...toExpected(wiring, "drop"),
  ];
  return tableOf(`bridge ${tableNameOf(wiring.resolver)}`, [
    ...neighbours(wiring, "drop"),
    { chains: { forwarding: { hook: "filter hook forward priority 10", rules } } },
  ]);
}

function tableOf(name: string, parts: readonly Part[]): NftTable {
  return {
    name,
    sets: new Map(parts.flatMap(({ sets = {} }) => Object.entries(sets))),
    chains: new Map(parts.flatMap(({ chains = {} }) => Object.entries(chains))),
  };
}

/** Rewrites only the port, since the proxy identifies the service by the destination address. */
function doors({ doors: all }: Wiring): Part {
  const mapOf = (protocol: string): NftSet => ({
    type: "ipv4_addr . inet_service : inet_service",
    elements: all
      .filter((door) => door.protocol === protocol)
      .map(({ address, port, listener }) => `${address} . ${port} : ${listener}`),
  });
  const rules = ["tcp", "udp"].map(
    (protocol) =>
      `meta l4proto ${protocol} dnat to :ip daddr . ${protocol} dport map @${protocol}_doors`,
  );
  return {
    sets: { tcp_doors: mapOf("tcp"), udp_doors: mapOf("udp") },
    chains: { doors: { rules } },
  };
}

function callers({ range, resolver, circles }: Wiring): Part {
  // The engine's chain at priority -100 would apply its published ports to the range, which is
  // local. An identity translation ends NAT processing before that.
  const untouched = [`ip daddr ${range} dnat to ip daddr`];
  // A flow that started while this table was missing stays untranslated in conntrack for as long as
  // it sends. A separate zone avoids those stale entries.
  const apart = [`ip daddr ${range} meta l4proto udp ct original zone set 7946`];
  return {
    sets: {
      callers: byMember(circles, "calls"),
      [refusedSet]: { type: "ipv4_addr . ipv4_addr; flags dynamic; size 4096", elements: [] },
    },
    chains: {
      from_containers: {
        hook: "nat hook prerouting priority -110",
        rules: [`ip daddr ${resolver} goto doors`, `ip daddr ${range} ip saddr vmap @callers`],
      },
      from_machine: {
        hook: "nat hook output priority -110",
        rules: [`ip daddr ${range} goto doors`],
      },
      zone_from_containers: { hook: "filter hook prerouting priority -300", rules: apart },
      zone_from_machine: { hook: "filter hook output priority -300", rules: apart },
      rest_from_containers: { hook: "nat hook prerouting priority -105", rules: untouched },
      rest_from_machine: { hook: "nat hook output priority -105", rules: untouched },
    },
  };
}

/** Leaves denied traffic untranslated for `guard`: a reset after translation would not arrive. */
function callsOfCircle(circle: Circle): Part {
  const name = nameOf(circle, "calls");
  const rules = [
    `ip daddr @${name} goto allowed`,
    `add @${refusedSet} { ip saddr . ip daddr counter }`,
  ];
  return { sets: { [name]: addresses(circle.addresses) }, chains: { [name]: { rules } } };
}

function shortcuts({ containers, shortcuts: all, soleTargets = [] }: Wiring): Part {
  const { single = [], shared = [] } = Object.groupBy(all, ({ of }) =>
    of === 1 ? "single" : "shared",
  );
  const chainOf = ({ address, port }: Shortcut) => `share_${word(address)}_${port}`;
  // A counter value that maps to no container falls through to the proxy.
  const turnsOf = ({ targets, of }: Shortcut): NftChain => ({
    rules: [
      `dnat to numgen inc mod ${of} map { ${targets.map((to, i) => `${i} : ${to}`).join(", ")} }`,
    ],
  });
  return {
    sets: {
      itself: {
        type: "ipv4_addr . ipv4_addr",
        elements: containers.flatMap(({ address, fixed, service }) => [
          `${address} . ${fixed}`,
          `${address} . ${service}`,
        ]),
      },
      // Covers ports that were only just opened. The container itself refuses closed ones.
      sole: {
        type: "ipv4_addr : ipv4_addr",
        elements: soleTargets.map(({ address, target }) => `${address} : ${target}`),
      },
      single: {
        type: "ipv4_addr . inet_service : ipv4_addr",
        elements: single.map(
          ({ address, port, targets }) => `${address} . ${port} : ${targets[0]}`,
        ),
      },
      shared: {
        type: "ipv4_addr . inet_service : verdict",
        elements: shared.map((each) => `${each.address} . ${each.port} : jump ${chainOf(each)}`),
      },
    },
    chains: {
      ...Object.fromEntries(shared.map((each) => [chainOf(each), turnsOf(each)])),
      allowed: {
        rules: [
          "ip saddr . ip daddr @itself goto doors",
          "meta l4proto tcp dnat to ip daddr map @sole",
          "dnat to ip daddr . tcp dport map @single",
          "ip daddr . tcp dport vmap @shared",
          "goto doors",
        ],
      },
    },
  };
}

/**
 * SNAT to the client's virtual IP identifies it, and keeps replies from crossing the bridge
 * directly.
 */
function sources({ range, containers }: Wiring, hasTimeouts: boolean): Part {
  const elements = containers.map(({ address, fixed }) => `${address} : ${fixed}`);
  const timeout = hasTimeouts ? 'ct timeout set "brief" ' : "";
  const rules = [`ct original ip daddr ${range} ${timeout}snat to ip saddr map @fixed`];
  return {
    sets: { fixed: { type: "ipv4_addr : ipv4_addr", elements } },
    chains: { as_fixed: { hook: "nat hook postrouting priority 90", rules } },
  };
}

function guard(wiring: Wiring): Part {
  const { range, bridges, doors: all } = wiring;
  const listeners = all.flatMap(({ protocol, listener }) =>
    protocol === "tcp" ? `${listener}` : [],
  );
  const unjudged = ["ct state != new accept", "ct status dnat accept", "meta l4proto icmp accept"];
  return {
    sets: {
      bridges: { type: "ifname", elements: bridges.map((name) => `"${name}"`) },
      listeners: { type: "inet_service", elements: listeners },
    },
    chains: {
      refuse: { rules: ["meta l4proto tcp reject with tcp reset", "reject"] },
      // The range is local, so any neighbouring host that routed it here would be served.
      outside: {
        hook: "filter hook prerouting priority -150",
        rules: [`ip daddr ${range} iifname != @bridges iif != lo drop`],
      },
      guard: {
        hook: "filter hook input priority -10",
        rules: [
          ...unjudged,
          "tcp dport @listeners goto refuse",
          "ip saddr @internal goto refuse",
          ...fromExpected(wiring),
          `ip daddr ${range} ip saddr @containers goto refuse`,
          `ip daddr ${range} iif lo goto refuse`,
        ],
      },
      // A container that has just started is known by the time it retransmits.
      strangers: {
        hook: "filter hook input priority -9",
        rules: [`ip daddr != ${range} accept`, ...unjudged, "drop"],
      },
    },
  };
}

/** Builds the `between` chain, which filters traffic to containers' bridge addresses. */
function neighbours({ containers, circles, expects }: Wiring, refusal: string): readonly Part[] {
  const ofCircle = (circle: Circle): Part => {
    const name = nameOf(circle, "neighbours");
    const rules = [`ip daddr != @${name} ${refusal}`];
    return { sets: { [name]: addresses(circle.neighbours) }, chains: { [name]: { rules } } };
  };
  const all: Part = {
    sets: {
      containers: addresses(containers.map(({ address }) => address)),
      neighbours: byMember(circles, "neighbours"),
    },
    chains: { between: { rules: ["ip saddr vmap @neighbours", ...(expects ? ["drop"] : [])] } },
  };
  return [all, ...circles.map(ofCircle)];
}

/** Must follow the rule for known containers: any other address may be the starting container's. */
function toExpected({ expects, subnets }: Wiring, rest: string): readonly string[] {
  return expects ? subnets.map((subnet) => `ip daddr ${subnet} ${rest}`) : [];
}

/** Blocks egress from a starting internal container before its address is known. */
function fromExpected(wiring: Wiring): readonly string[] {
  return sealedSubnets(wiring).map(
    (subnet) => `iifname @bridges ip saddr ${subnet} ip saddr != @containers drop`,
  );
}

function forwarding(wiring: Wiring): Part {
  const { containers } = wiring;
  const internal = containers.filter(({ isInternal }) => isInternal).map(({ address }) => address);
  const rules = [
    "ct state established,related accept",
    "iifname != @bridges accept",
    "ip daddr @containers goto between",
    "ip saddr @internal goto refuse",
    // Ports published by the engine are open to all.
    ...toExpected(wiring, "ct status & dnat == 0 drop"),
    ...fromExpected(wiring),
  ];
  return {
    sets: { internal: addresses(internal) },
    chains: { forwarding: { hook: "filter hook forward priority -10", rules } },
  };
}

function byMember(circles: readonly Circle[], chain: string): NftSet {
  const elements = circles.flatMap((circle) =>
    circle.members.map((member) => `${member} : goto ${nameOf(circle, chain)}`),
  );
  return { type: "ipv4_addr : verdict", elements };
}

function addresses(elements: readonly string[]): NftSet {
  return { type: "ipv4_addr", elements };
}

function nameOf({ members: [first = ""] }: Circle, prefix: string): string {
  return `${prefix}_${word(first)}`;
}

function word(address: string): string {
  return address.replaceAll(".", "_");
}
