// Suggests the command that lets service traffic through the host's firewall.

/** Traffic that the host must accept: from the container bridge to the service address range. */
type AllowedTraffic = { readonly bridge: string; readonly subnet: string; readonly range: string };

/** Runs a host command. Rejects if it is missing or fails. */
type Run = (tool: string, args: readonly string[]) => Promise<string>;

/**
 * Returns the command for the firewall in use. Any firewall can drop a packet, so an accept rule in
 * a different one would not help.
 */
export async function suggestFirewallRule(
  { bridge, subnet, range }: AllowedTraffic,
  run: Run,
): Promise<string> {
  const tryRun = (tool: string, ...args: readonly string[]) => run(tool, args).catch(() => "");
  const [ufw, defaultZone, bridgeZone, iptables, nft] = await Promise.all([
    tryRun("ufw", "status"),
    tryRun("firewall-cmd", "--get-default-zone"),
    tryRun("firewall-cmd", `--get-zone-of-interface=${bridge}`),
    tryRun("iptables", "-S", "INPUT"),
    tryRun("nft", "--terse", "list", "ruleset"),
  ]);
  if (ufw.includes("Status: active")) return `ufw allow in on ${bridge} to ${range}`;
  const zone = (bridgeZone || defaultZone).trim();
  if (zone !== "") {
    const rule = `rule family=ipv4 source address=${subnet} destination address=${range} accept`;
    return `firewall-cmd --permanent --zone=${zone} --add-rich-rule='${rule}' && firewall-cmd --reload`;
  }
  const commands = findDenyingChains(nft).map(
    (chain) => `nft insert rule ${chain} iifname ${bridge} ip daddr ${range} accept`,
  );
  if (commands.length === 0 || /\b(DROP|REJECT)\b/.test(iptables)) {
    commands.push(`iptables -I INPUT -i ${bridge} -d ${range} -j ACCEPT`);
  }
  return commands.join(" && ");
}

/**
 * Lists input chains that may drop packets, as `FAMILY TABLE CHAIN`, except those of Skein and
 * iptables.
 */
function findDenyingChains(ruleset: string): readonly string[] {
  const tables = ruleset.matchAll(/^table ((?:ip|inet) (?!skein)[\w.-]+) \{(.*?)^\}/gms);
  return [...tables]
    .flatMap(([, table, chains = ""]) =>
      [...chains.matchAll(/^\tchain ([\w.-]+) \{(.*?)^\t\}/gms)]
        .filter(([, , rules = ""]) => /hook input .*\b(drop|reject|jump|goto)\b/s.test(rules))
        .map(([, chain]) => `${table} ${chain}`),
    )
    .filter((chain) => chain !== "ip filter INPUT");
}
