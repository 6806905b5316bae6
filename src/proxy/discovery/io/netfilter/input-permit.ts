import { runTool } from "../../../../lib/io/run-tool.ts";

/**
 * A firewall that denies by default, as ufw does, would keep containers from every name, those of
 * the internet too; and an accept counts only in the chain that denies. So the chain INPUT of
 * iptables, where it denies anything, lets in what comes from these bridges and was led to a door.
 * Without bridges the rules are taken back. Other firewalls are left to `skein doctor`.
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
  const wanted = new Set(denies ? bridges.map((bridge) => `${head} ${bridge} ${tail}`) : []);
  for (const rule of wanted.difference(present)) await iptables(`-I ${rule}`);
  for (const rule of present.difference(wanted)) await iptables(`-D ${rule}`);
}
