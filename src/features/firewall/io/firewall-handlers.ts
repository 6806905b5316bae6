// API handlers that show, enable, confirm and disable this node's host firewall.

import type { FirewallView } from "../../../api/contract/index.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { namespaceViewer } from "../../../api/server/rbac/checks.ts";
import type { Abortable, Clock } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { parseFirewallExceptions } from "../exceptions.ts";
import type { HostFirewall } from "./host-firewall.ts";
import type { InboundRequirements } from "./inbound-requirements.ts";
import type { BlockedPorts } from "./start-blocked-ports.ts";

const firewallObject = { kind: "firewall", name: "own" };

type Deps = {
  readonly firewall: HostFirewall;
  readonly requirements: InboundRequirements;
  readonly blocked: BlockedPorts;
  readonly name: () => string;
  readonly warnings: () => readonly NodeWarning[];
  readonly wake: () => void;
  readonly clock: Clock;
};

export const firewallHandlers: Handlers<"firewall", Deps> = {
  getFirewall: {
    permission: { role: "admin" },
    handle: (request, deps) => applyAndView(deps, request),
  },
  blockedPorts: {
    permission: namespaceViewer,
    handle: ({ params, signal }, { blocked }) =>
      blocked.checkNamespace(params.namespace, { signal }),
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
    handle: ({ body, signal }, deps) =>
      applyAndView(deps, { signal }, () => deps.firewall.enable(parseFirewallExceptions(body))),
  },
  confirmFirewall: {
    permission: { role: "admin" },
    audit: () => auditEntry("confirm", firewallObject),
    handle: (request, deps) => applyAndView(deps, request, () => deps.firewall.confirm()),
  },
  disableFirewall: {
    permission: { role: "admin" },
    audit: () => auditEntry("disable", firewallObject),
    handle: (request, deps) => applyAndView(deps, request, () => deps.firewall.disable()),
  },
};

async function applyAndView(
  deps: Deps,
  options: Abortable,
  change?: () => Promise<void>,
): Promise<FirewallView> {
  const { firewall, requirements, clock } = deps;
  requirements.invalidateSshPorts();
  await change?.();
  deps.wake();
  const blocked = await deps.blocked.checkAll(options);
  const { pending, confirmed } = firewall;
  const { allowed = [], trusted = [] } = pending?.exceptions ?? confirmed ?? {};
  return {
    node: deps.name(),
    state: pending ? "trial" : confirmed ? "on" : "off",
    secondsLeft: pending ? Math.floor((pending.untilMs - clock.monotonic()) / 1_000) : null,
    ports: [...(await requirements.ports()), ...allowed],
    trusted,
    warnings: [...deps.warnings().map(({ message }) => message), ...blocked],
  };
}
