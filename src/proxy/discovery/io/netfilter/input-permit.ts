import { runTool } from "../../../../lib/io/run-tool.ts";

/**
 * Lets redirected container traffic through a default-deny firewall such as ufw, which would
 * otherwise block all DNS. An accept only takes effect in the chain that denies, so the rules go
 * into the iptables INPUT chain, if it denies anything. Empty `bridges` removes them. `skein
 * doctor` reports other firewalls.
 */
export async function permitInput(range: string, bridges: readonly string[]): Promise<void> {
  const iptables = (rule: string) => runTool("iptables", ["--wait", "1", ...rule.split(" ")]);
  const listed = await iptables("-S INPUT");
  const [head, tail] = [
    `INPUT -d ${range} -i`,
    "-m conntrack --ctstate DNAT -m comment --comment skein -j ACCEPT",
  ];
  const rules = listed.split("\n").map((line) => line.replace(/^-A /, ""));
  const present = new Set(rules.filter((rule) => rule.startsWith(head) && rule.endsWith(tail)));
  const denies = /^-P INPUT DROP$|-j (?:DROP|REJECT)\b/m.test(listed);
  const desired = new Set(denies ? bridges.map((bridge) => `${head} ${bridge} ${tail}`) : []);
  for (const rule of desired.difference(present)) await iptables(`-I ${rule}`);
  for (const rule of present.difference(desired)) await iptables(`-D ${rule}`);
}
