// API handlers that show, enable, confirm and disable this node's host firewall.

import type { FirewallView } from "../../../api/contract/index.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import type { Clock } from "../../../lib/index.ts";
import { runTool } from "../../../lib/io/run-tool.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { parseFirewallExceptions } from "../exceptions.ts";
import type { HostFirewall } from "./host-firewall.ts";
import type { InboundRequirements } from "./inbound-requirements.ts";

const firewallObject = { kind: "firewall", name: "own" };

type Deps = {
  readonly firewall: HostFirewall;
  readonly requirements: InboundRequirements;
  readonly name: () => string;
  readonly warnings: () => readonly NodeWarning[];
  readonly wake: () => void;
  readonly clock: Clock;
};

export const firewallHandlers: Handlers<"firewall", Deps> = {
  getFirewall: {
    permission: { role: "admin" },
    handle: (_, deps) => applyAndView(deps),
  },
  tryFirewall: {
    permission: { role: "admin" },
    audit: ({ body }) =>
      auditEntry(
        "try",
        firewallObject,
        ...body.allow.map((each) => `allow ${each}`),
        ...body.trust.map((each) => `trust ${each}`),
      ),
    handle: ({ body }, deps) =>
      applyAndView(deps, () => deps.firewall.enable(parseFirewallExceptions(body))),
  },
  confirmFirewall: {
    permission: { role: "admin" },
    audit: () => auditEntry("confirm", firewallObject),
    handle: (_, deps) => applyAndView(deps, () => deps.firewall.confirm()),
  },
  disableFirewall: {
    permission: { role: "admin" },
    audit: () => auditEntry("disable", firewallObject),
    handle: (_, deps) => applyAndView(deps, () => deps.firewall.disable()),
  },
};

async function applyAndView(deps: Deps, change?: () => Promise<void>): Promise<FirewallView> {
  const { firewall, requirements, clock } = deps;
  requirements.invalidateSshPorts();
  await change?.();
  deps.wake();
  const { pending, confirmed } = firewall;
  const { allowed = [], trusted = [] } = pending?.exceptions ?? confirmed ?? {};
  return {
    node: deps.name(),
    state: pending ? "trial" : confirmed ? "on" : "off",
    secondsLeft: pending ? Math.floor((pending.untilMs - clock.monotonic()) / 1_000) : null,
    ports: [...(await requirements.ports()), ...allowed],
    trusted,
    warnings: [...deps.warnings().map(({ message }) => message), ...(await detectOtherFirewalls())],
  };
}

/** Warns about another default-deny firewall, whose drops Skein's rules cannot override. */
async function detectOtherFirewalls(): Promise<readonly string[]> {
  const rules = await runTool("iptables", ["--wait", "1", "-S", "INPUT"]).catch(() => "");
  if (!rules.includes("-P INPUT DROP")) return [];
  const other = rules.includes("-j ufw-") ? "ufw" : "iptables";
  return [
    `${other} also denies by default, and a port that the proxy serves is open only if both firewalls allow it. Allow these ports in ${other}, manually or with the daemon's --firewall-hook.`,
  ];
}
