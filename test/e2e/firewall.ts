import type { TestHosts } from "./test-hosts.ts";

/**
 * Drops all inbound traffic to a test host, except replies, these TCP ports, and traffic from its
 * own containers.
 */
export function denyAllBut(hosts: TestHosts, number: number, ports: readonly number[]): void {
  const accept = ports.map((port) => `tcp dport ${port} accept;`).join(" ");
  const rules = `table inet deny {
  chain input {
    type filter hook input priority 0; policy drop;
    ct state established,related accept; iif lo accept; iifname "docker*" accept; ${accept}
  }
}
`;
  apply(hosts, number, rules);
}

/** Adds an exception to {@link denyAllBut}. */
export function allowVrrp(hosts: TestHosts, number: number): void {
  apply(hosts, number, "add rule inet deny input ip protocol 112 accept\n");
}

/** Drops all traffic from an address. Returns a function that restores the link. */
export function dropAllFrom(hosts: TestHosts, number: number, address: string): () => void {
  const rules = `table inet apart {
  chain input { type filter hook input priority 0; ip saddr ${address} drop; }
}
`;
  apply(hosts, number, rules);
  return () => apply(hosts, number, "delete table inet apart\n");
}

/** Blackholes the open connections with an address, like a firewall that has lost their state. */
export function forgetConnections(hosts: TestHosts, number: number, address: string): void {
  const { stdout } = hosts.exec(number, ["ss", "-Htn", "state", "established"]);
  const drops = stdout
    .split("\n")
    .filter((line) => line.includes(address))
    .map((line) => {
      const [own, theirs] = line.match(/(?<=:)\d+(?= |$)/g) ?? [];
      return `ip saddr ${address} tcp sport ${theirs} tcp dport ${own} drop;`;
    });
  if (drops.length === 0) throw new Error(`no open connection to ${address}: ${stdout}`);
  const rules = `table inet forgetful {
  chain input { type filter hook input priority 0; ${drops.join(" ")} }
}
`;
  apply(hosts, number, rules);
}

function apply(hosts: TestHosts, number: number, rules: string): void {
  const { status, stderr } = hosts.exec(number, ["nft", "-f", "-"], { input: rules });
  if (status !== 0) throw new Error(`nft failed on host ${number}: ${stderr}`);
}

/** Why no firewall can be tested here; undefined when it can. */
export function firewallUnavailable(hosts: TestHosts, number: number): string | undefined {
  const probe = `table inet probe {
  chain input { ct state established accept; }
}
delete table inet probe
`;
  const { status, stderr } = hosts.exec(number, ["nft", "-f", "-"], { input: probe });
  return status === 0 ? undefined : `no nft here: ${stderr.trim()}`;
}
