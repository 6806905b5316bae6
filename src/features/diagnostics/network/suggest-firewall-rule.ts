// Suggests the command that lets service traffic through the host's firewall.

/** Traffic that the host must accept: from the container bridge to the service address range. */
type AllowedTraffic = { readonly bridge: string; readonly subnet: string; readonly range: string };

/** Runs a host command. Rejects if it is missing or fails. */
type Run = (tool: string, args: readonly string[]) => Promise<string>;

type Hook = "input" | "forward";

/** The firewalls that filter one hook. */
type Firewalls = {
  readonly hasUfw: boolean;
  /** The bridge's zone, if firewalld runs. */
  readonly zone: string | undefined;
  readonly nftChains: readonly string[];
  readonly doesIptablesDeny: boolean;
};

/**
 * Returns the command for the firewall in use. Any firewall can drop a packet, so an accept rule in
 * a different one would not help.
 */
export async function suggestFirewallRule(
  { bridge, subnet, range }: AllowedTraffic,
  run: Run,
): Promise<string> {
  const firewalls = await findFirewalls("input", bridge, run);
  if (firewalls.hasUfw) return `ufw allow in on ${bridge} to ${range}`;
  if (firewalls.zone !== undefined) {
    const rule = `rule family=ipv4 source address=${subnet} destination address=${range} accept`;
    return formatFirewalldCommand(firewalls.zone, `--add-rich-rule='${rule}'`);
  }
  return formatRawCommands(firewalls, {
    nft: `iifname ${bridge} ip daddr ${range}`,
    iptables: `INPUT -i ${bridge} -d ${range}`,
  });
}

/**
 * Returns the command that allows forwarding from the container bridge back to it. Skein's network
 * policy still applies, because it has a table of its own.
 */
export async function suggestForwardRule(bridge: string, run: Run): Promise<string> {
  const firewalls = await findFirewalls("forward", bridge, run);
  if (firewalls.hasUfw) return `ufw route allow in on ${bridge} out on ${bridge}`;
  if (firewalls.zone !== undefined) {
    // The option covers only the interfaces that were added to the zone.
    return formatFirewalldCommand(firewalls.zone, `--add-interface=${bridge}`, "--add-forward");
  }
  return formatRawCommands(firewalls, {
    nft: `iifname ${bridge} oifname ${bridge}`,
    iptables: `FORWARD -i ${bridge} -o ${bridge}`,
  });
}

async function findFirewalls(hook: Hook, bridge: string, run: Run): Promise<Firewalls> {
  const tryRun = (tool: string, ...args: readonly string[]) => run(tool, args).catch(() => "");
  const [ufw, defaultZone, bridgeZone, iptables, nft] = await Promise.all([
    tryRun("ufw", "status"),
    tryRun("firewall-cmd", "--get-default-zone"),
    tryRun("firewall-cmd", `--get-zone-of-interface=${bridge}`),
    tryRun("iptables", "-S", hook.toUpperCase()),
    tryRun("nft", "--terse", "list", "ruleset"),
  ]);
  const zone = (bridgeZone || defaultZone).trim();
  return {
    hasUfw: ufw.includes("Status: active"),
    zone: zone === "" ? undefined : zone,
    nftChains: findDenyingChains(nft, hook),
    doesIptablesDeny: /\b(DROP|REJECT)\b/.test(iptables),
  };
}

function formatFirewalldCommand(zone: string, ...changes: readonly string[]): string {
  const commands = changes.map((change) => `firewall-cmd --permanent --zone=${zone} ${change}`);
  return [...commands, "firewall-cmd --reload"].join(" && ");
}

/** Accepts the matching packets in every chain that may drop them. */
function formatRawCommands(
  { nftChains, doesIptablesDeny }: Firewalls,
  match: { readonly nft: string; readonly iptables: string },
): string {
  const commands = nftChains.map((chain) => `nft insert rule ${chain} ${match.nft} accept`);
  if (commands.length === 0 || doesIptablesDeny) {
    commands.push(`iptables -I ${match.iptables} -j ACCEPT`);
  }
  return commands.join(" && ");
}

/**
 * Lists the hook's chains that may drop packets, as `FAMILY TABLE CHAIN`, except those of Skein,
 * Docker and iptables.
 */
function findDenyingChains(ruleset: string, hook: Hook): readonly string[] {
  const mayDeny = new RegExp(`hook ${hook} .*\\b(drop|reject|jump|goto)\\b`, "s");
  const tables = ruleset.matchAll(
    /^table ((?:ip|inet) (?!skein|docker-bridges)[\w.-]+) \{(.*?)^\}/gms,
  );
  return [...tables]
    .flatMap(([, table, chains = ""]) =>
      [...chains.matchAll(/^\tchain ([\w.-]+) \{(.*?)^\t\}/gms)]
        .filter(([, , rules = ""]) => mayDeny.test(rules))
        .map(([, chain]) => `${table} ${chain}`),
    )
    .filter((chain) => chain !== `ip filter ${hook.toUpperCase()}`);
}
