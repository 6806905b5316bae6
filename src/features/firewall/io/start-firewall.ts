// Starts the controllers of the host firewall and the firewall hook.

import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import {
  type Abortable,
  filterChanges,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { isRehearsal } from "../../../model/state/backups/rehearsal.ts";
import { type ClusterNode, compareText } from "../../../model/state/index.ts";
import { hostOf } from "../../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../../node/context.ts";
import { createProxyProbe } from "../../../node/probe-proxy.ts";
import { nft } from "../../../proxy/discovery/io/netfilter/nftables.ts";
import { HookTargets } from "../hook-targets.ts";
import { firewallHandlers } from "./firewall-handlers.ts";
import { FirewallHook } from "./firewall-hook.ts";
import { HostFirewall } from "./host-firewall.ts";
import { InboundRequirements } from "./inbound-requirements.ts";
import { startBlockedPorts } from "./start-blocked-ports.ts";

/** Polls for changes that raise no event: a new SSH port, or a flushed table. */
const pollMs = 20_000;
/** Without a table or a hook there is nothing to poll. */
const idlePollMs = 86_400_000;
/** Leaves room for other warnings in the node's report. */
const maxBlockedWarnings = 8;

const staleTableWarning = nodeWarning(
  "firewall_stale",
  (node = "this machine") =>
    `${node} still has the firewall rules of a former data directory, which block the ports of new services`,
  { remedy: "Enable the firewall again, or remove the rules", command: "skein firewall disable" },
);

type Firewall = {
  readonly handlers: Handlers<"firewall">;
  readonly warnings: () => readonly NodeWarning[];
  /** Updates the warnings about blocked ports, which are otherwise polled. */
  readonly refreshWarnings: (options: Abortable) => Promise<unknown>;
};

/** Keeps the host's table and the hook in sync with the services. The table outlives the daemon. */
export function startFirewall(context: NodeContext): Firewall {
  const { self, settings, paths, state, observations, isReady, clock, resources } = context;
  const name = () => state.get().nodes.get(self)?.name ?? settings.name;
  const requirements = new InboundRequirements(context);
  const firewall = new HostFirewall({
    file: paths.firewall,
    clock,
    nft,
    requirements: async () => ({
      ports: await requirements.ports(),
      bridges: requirements.bridges(),
      vrrpPeers: requirements.vrrpPeers(),
    }),
  });
  const hook = settings.firewallHook && new FirewallHook(settings.firewallHook, paths.hookedPorts);
  const resyncMs = () =>
    firewall.isManaged || firewall.hasStaleTable || hook ? pollMs : idlePollMs;
  const logger = context.logger.child({ part: "firewall" });
  const common = {
    resyncMs,
    retryMaxMs: 60_000,
    failureMessage: "failed to update firewall",
    clock,
    logger,
  };
  const inputs = [
    state,
    isReady,
    selectChanges(observations, ({ reports }) => [reports.get(self)]),
  ];
  const probe = createProxyProbe(context);
  const hookTargets = hook
    ? resources.use(new HookTargets({ ...context, logger, probe, log: context.raft.status }))
    : undefined;
  const members = selectChanges(observations, (current) => [current.members]);
  // Separate controllers, so that a slow cloud API does not delay the host's rules.
  const controllers = [
    startController({
      ...common,
      reconcile: async () => {
        requirements.invalidateSshPorts();
        await firewall.repair();
        if (settings.names !== "off") await firewall.detectStaleTable();
      },
    }),
    startController({
      ...common,
      watch: [filterChanges(inputs, () => firewall.isManaged)],
      reconcile: async () => {
        if (isReady.get()) await firewall.reconcile();
      },
    }),
    startController({
      ...common,
      watch: hookTargets ? [...inputs, members, hookTargets.ready] : [],
      reconcile: async ({ signal }) => {
        if (!(hook && isReady.get())) return;
        // The hook may manage the firewall or load balancer of the original cluster.
        if (isRehearsal(state.get())) return;
        const ports = [...(await requirements.ports()), ...(firewall.confirmed?.allowed ?? [])];
        const targets = hookTargets?.choose();
        if (targets === undefined) return;
        const nodes = toHookNodes([...state.get().nodes.values()]);
        await hook.notify({ node: name(), nodes, targets: toHookNodes(targets), ports }, signal);
      },
    }),
  ].map((controller) => resources.use(controller));
  const warnings = () => [
    ...new Set(controllers.flatMap(({ failure }) => failure ?? []))
      .values()
      .map((message) => nodeWarning("firewall_failed", message)),
    ...(firewall.hasStaleTable ? [staleTableWarning] : []),
  ];
  const wakeAll = () => {
    for (const controller of controllers) controller.wake();
  };
  const blocked = startBlockedPorts({ ...context, logger });
  return {
    warnings: () => [...warnings(), ...blocked.warnings().slice(0, maxBlockedWarnings)],
    refreshWarnings: blocked.refresh,
    handlers: bindHandlers(firewallHandlers, {
      firewall,
      requirements,
      blocked,
      name,
      warnings,
      wake: wakeAll,
      clock,
    }),
  };
}

function toHookNodes(nodes: readonly ClusterNode[]) {
  return nodes
    .map((node) => ({ name: node.name, address: hostOf(node) }))
    .sort((a, b) => compareText(a.name, b.name));
}
