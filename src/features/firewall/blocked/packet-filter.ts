// Traces the first packet of an inbound IPv4 connection through another firewall's rules.

export type Packet = {
  readonly protocol: "tcp" | "udp";
  readonly port: number;
  /** The interface on which it arrives, and its destination. */
  readonly device: string;
  readonly address: string;
  /** Only cluster members send it, so it need not be accepted from every source. */
  readonly isFromPeer: boolean;
};

export type PortRange = { readonly first: number; readonly last: number };

export type Condition = {
  /** `some`: the result depends on the client, or on a match that is not modeled. */
  readonly test: (packet: Packet) => boolean | "some";
  /** Set if it tests the destination port. */
  readonly ports?: readonly PortRange[];
};

export type Action =
  | { readonly kind: "accept" | "drop" | "return" }
  | { readonly kind: "jump" | "goto"; readonly chain: string };

export type Rule = { readonly conditions: readonly Condition[]; readonly action: Action };

/** A chain on the kernel's input hook, with the other chains of its table. */
export type PacketFilter = {
  readonly manager: "ufw" | "firewalld" | "iptables" | "nftables";
  readonly table: string;
  readonly entry: string;
  readonly policy: "accept" | "drop";
  readonly chains: ReadonlyMap<string, readonly Rule[]>;
};

/** `deny` is a drop by a rule for this port, as opposed to a default. */
type Verdict = "accept" | "drop" | "deny";
type Path = { readonly isConditional: boolean; readonly namesPort: boolean };

/**
 * Returns the packet's verdict and the chains that it passes. A rule for only some clients never
 * blocks a port. It opens a port that it names, since the operator then chose who may connect.
 */
export function tracePacket(filter: PacketFilter, packet: Packet) {
  const passed: string[] = [];

  // The kernel rejects cycles between chains, so the recursion ends.
  function walk(chain: string, outer: Path): Verdict | "return" {
    if (!outer.isConditional) passed.push(chain);
    let mayHaveReturned = false;
    for (const { conditions, action } of filter.chains.get(chain) ?? []) {
      const results = conditions.map(({ test }) => test(packet));
      if (results.includes(false)) continue;
      const isConditional = results.includes("some");
      const outcome = act(action, {
        isConditional: outer.isConditional || isConditional,
        namesPort: outer.namesPort || conditions.some(({ ports }) => ports !== undefined),
      });
      if (outcome === "accept") return outcome;
      if (isConditional) mayHaveReturned ||= action.kind === "return";
      else if (outcome !== undefined) return mayHaveReturned ? "return" : outcome;
    }
    return "return";
  }

  function act(action: Action, path: Path): Verdict | "return" | undefined {
    switch (action.kind) {
      case "accept":
        return !path.isConditional || path.namesPort || packet.isFromPeer ? "accept" : undefined;
      case "drop":
        return path.namesPort ? "deny" : "drop";
      case "return":
        return "return";
      case "goto":
        return walk(action.chain, path);
      case "jump": {
        const outcome = walk(action.chain, path);
        return outcome === "return" ? undefined : outcome;
      }
    }
  }

  const outcome = walk(filter.entry, { isConditional: false, namesPort: false });
  return { verdict: outcome === "return" ? filter.policy : outcome, passed };
}

/** Whether the entry chain can drop any packet. */
export function canDrop({ policy, entry, chains }: PacketFilter): boolean {
  const drops = (chain: string): boolean =>
    (chains.get(chain) ?? []).some(({ action }) =>
      "chain" in action ? drops(action.chain) : action.kind === "drop",
    );
  return policy === "drop" || drops(entry);
}
