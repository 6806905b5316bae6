import type { FirewallHandlers } from "../../../api/contract/contract.ts";
import type { FirewallView } from "../../../api/contract/index.ts";
import type { Clock } from "../../../lib/index.ts";
import { runTool } from "../../../lib/io/run-tool.ts";
import { readExceptions } from "../exceptions.ts";
import type { MachineFirewall } from "./machine-firewall.ts";
import type { MachineNeeds } from "./machine-needs.ts";

export function firewallHandlers(parts: {
  readonly firewall: MachineFirewall;
  readonly needs: MachineNeeds;
  readonly name: () => string;
  readonly warnings: () => readonly string[];
  readonly wake: () => void;
  readonly clock: Clock;
}): FirewallHandlers {
  const { firewall, needs, clock } = parts;
  async function viewAfter(change?: () => Promise<void>): Promise<FirewallView> {
    needs.forgetSsh();
    await change?.();
    parts.wake();
    const { trial, confirmed } = firewall;
    const { allowed = [], trusted = [] } = trial?.exceptions ?? confirmed ?? {};
    return {
      node: parts.name(),
      state: trial ? "trial" : confirmed ? "on" : "off",
      secondsLeft: trial ? Math.floor((trial.untilMs - clock.monotonic()) / 1_000) : null,
      ports: [...(await needs.ports()), ...allowed],
      trusted,
      warnings: [...parts.warnings(), ...(await otherFirewalls())],
    };
  }
  return {
    getFirewall: () => viewAfter(),
    tryFirewall: ({ body }) => viewAfter(() => firewall.try(readExceptions(body))),
    confirmFirewall: () => viewAfter(() => firewall.confirm()),
    disableFirewall: () => viewAfter(() => firewall.disable()),
  };
}

/** What another one denies, no rule of this one can let in. */
async function otherFirewalls(): Promise<readonly string[]> {
  const rules = await runTool("iptables", ["--wait", "1", "-S", "INPUT"]).catch(() => "");
  if (!rules.includes("-P INPUT DROP")) return [];
  const other = rules.includes("-j ufw-") ? "ufw" : "iptables";
  return [
    `${other} denies by default too, and a port that the proxy serves is open only where both let it in. Allow these in ${other}, by hand or by the daemon's --firewall-hook.`,
  ];
}
