// Finds the ports that another firewall blocks, and the commands that open them.

import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { type Packet, type PacketFilter, type PortRange, tracePacket } from "./packet-filter.ts";

export type InboundPort = Omit<Packet, "port"> & PortRange;

type BlockedPort = InboundPort & {
  /** A rule denies this very port, and would precede one that is appended. */
  readonly isDenied: boolean;
  /** The firewalld zone that the packet is in. */
  readonly zone: string | undefined;
};

/** Keeps a warning short enough that a node report does not truncate its command. */
const portsPerWarning = 4;

export function warnOfBlockedPorts(
  filter: PacketFilter,
  ports: readonly InboundPort[],
): readonly NodeWarning[] {
  const groups = Map.groupBy(
    findBlockedPorts(filter, ports),
    ({ isFromPeer, isDenied, zone }) => `${isFromPeer} ${isDenied} ${zone}`,
  );
  return [...groups.values()].flatMap((group) =>
    group.flatMap((first, index) =>
      index % portsPerWarning === 0
        ? buildWarning(filter, first, group.slice(index, index + portsPerWarning))
        : [],
    ),
  );
}

/** A verdict can change only where a rule's ports begin or end, so a range takes few traces. */
function findBlockedPorts(filter: PacketFilter, ports: readonly InboundPort[]): BlockedPort[] {
  const named = [...filter.chains.values()]
    .flat()
    .flatMap(({ conditions }) => conditions.flatMap((each) => each.ports ?? []));
  const edges = [...new Set(named.flatMap(({ first, last }) => [first, last + 1]))].sort(
    (a, b) => a - b,
  );
  return ports.flatMap((range) => {
    const starts = [
      range.first,
      ...edges.filter((port) => range.first < port && port <= range.last),
    ];
    const blocked: BlockedPort[] = [];
    for (const [index, port] of starts.entries()) {
      const { verdict, passed } = tracePacket(filter, { ...range, port });
      if (verdict === "accept") continue;
      const isDenied = verdict === "deny";
      const before = blocked.at(-1);
      const continues = before?.last === port - 1 && before.isDenied === isDenied;
      if (continues) blocked.pop();
      const last = (starts[index + 1] ?? range.last + 1) - 1;
      blocked.push({
        ...range,
        first: continues ? before.first : port,
        last,
        isDenied,
        zone: findZone(passed),
      });
    }
    return blocked;
  });
}

function findZone(chains: readonly string[]): string | undefined {
  return chains
    .flatMap((name) => /^(?:filter_)?IN_(?!policy_)([\w-]+)_deny$/.exec(name)?.[1] ?? [])
    .at(-1);
}

function buildWarning(
  filter: PacketFilter,
  { isFromPeer, isDenied, zone }: BlockedPort,
  ports: readonly BlockedPort[],
): NodeWarning {
  const { manager } = filter;
  const isOne = ports.length === 1 && ports.every(({ first, last }) => first === last);
  const [noun, pronoun] = isOne ? ["port", "it"] : ["ports", "them"];
  const list = ports.map((port) => `${formatRange(port, "-")}/${port.protocol}`).join(", ");
  const managed = isDenied ? `Remove the rule that denies ${pronoun}, then run` : `Open ${pronoun}`;
  const isPersistent = manager === "ufw" || manager === "firewalld";
  return nodeWarning(
    "port_blocked",
    (node = "this node") =>
      `The firewall of ${node} (${manager}) blocks ${isFromPeer ? "cluster " : ""}${noun} ${list}`,
    {
      remedy: isPersistent ? managed : `Open ${pronoun}, also in the saved rules`,
      command: listOpenCommands(filter, zone, ports).join(" && "),
    },
  );
}

function listOpenCommands(
  { manager, table, entry }: PacketFilter,
  zone: string | undefined,
  ports: readonly BlockedPort[],
): readonly string[] {
  const forEach = (separator: string, format: (portRange: string, protocol: string) => string) =>
    ports.map((port) => format(formatRange(port, separator), port.protocol));
  switch (manager) {
    case "ufw":
      return forEach(":", (portRange, protocol) => `sudo ufw allow ${portRange}/${protocol}`);
    case "iptables":
      return forEach(
        ":",
        (portRange, protocol) =>
          `sudo iptables -I INPUT -p ${protocol} --dport ${portRange} -j ACCEPT`,
      );
    case "nftables": {
      const chain = `${table} ${entry}`;
      return forEach(
        "-",
        (portRange, protocol) =>
          `sudo nft insert rule ${chain} ${protocol} dport ${portRange} accept`,
      );
    }
    case "firewalld": {
      const added = forEach("-", (portRange, protocol) => `--add-port=${portRange}/${protocol}`);
      const portFlags = [...(zone ? [`--zone=${zone}`] : []), ...added].join(" ");
      // No reload, which would discard the operator's other runtime rules.
      return [`sudo firewall-cmd ${portFlags}`, `sudo firewall-cmd --permanent ${portFlags}`];
    }
  }
}

function formatRange({ first, last }: PortRange, separator: string): string {
  return first === last ? `${first}` : `${first}${separator}${last}`;
}
