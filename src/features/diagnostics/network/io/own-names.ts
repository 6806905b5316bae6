import { z } from "zod";
import type { NodeId } from "../../../../lib/index.ts";
import type { NodeWarning } from "../../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../../model/reasons/warning.ts";
import { type ClusterState, compareText } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { type NamesStatus, namesStatusSchema } from "../../../../proxy/discovery/index.ts";
import { toStopProxy } from "../../../../proxy/index.ts";

export const machineNamesSchema = namesStatusSchema.extend({
  /** This way is the one that the daemon was told to take. */
  isChosen: z.boolean(),
  /** It takes no calls of other machines either, as any newer one does with names off. */
  isProxyOld: z.boolean().optional(),
});

/** How names are on one machine. */
export type MachineNames = z.infer<typeof machineNamesSchema>;

/** What the proxy says, or why it says nothing. */
export function ownNames(
  context: Pick<NodeContext, "settings" | "state" | "paths" | "proxy">,
): MachineNames {
  const { settings, state, paths, proxy } = context;
  const status = proxy.names.get();
  if (status !== undefined) return { ...status, isChosen: status.way === settings.names };
  const off = { way: "off", problems: [], isChosen: settings.names === "off" } as const;
  if (state.get().addresses === undefined) {
    return { ...off, reason: "not all machines of the cluster are upgraded" };
  }
  if (proxy.warnings().length === 0) return { ...off, reason: "its proxy has not set them up yet" };
  const remedy = toStopProxy(paths.proxySocket);
  return { ...off, reason: "its proxy runs since before the upgrade", remedy, isProxyOld: true };
}

/** Which way a machine has and why, and how it gets the better one, in a sentence each. */
export function wayWords(
  node: string,
  { way, reason, remedy }: NamesStatus,
): { readonly message: string; readonly remedy: string } {
  const how = way === "off" ? "are off" : `work by ${way === "route" ? "a route alone" : way}`;
  return {
    message: `Names ${how} on ${node}${reason === undefined ? "" : `: ${reason}`}.`,
    remedy: remedy === undefined ? "" : `On ${node}: ${remedy}`,
  };
}

/** Why replacing a task of the process runtime may not give it names. */
export const processesNeed = "A plain process gets names only where `unshare --mount` is allowed.";

type Machine = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly names: NamesStatus & { readonly isChosen?: boolean };
  readonly runtime: string;
  /** Of `--address-range`. */
  readonly askedRange: string | undefined;
  /** How long a daemon has run that has not heard its proxy yet, whose rules hold all the while. */
  readonly unheardForMs?: number | undefined;
};

/** For so long after its start a daemon waits to hear from its proxy how names are. */
const proxyPatienceMs = 30_000;

/** What a person has to know of names on this machine. That they are off is no news by itself. */
export function namesWarnings(machine: Machine): readonly NodeWarning[] {
  const { state, names, askedRange, unheardForMs = proxyPatienceMs } = machine;
  const range = state.addresses?.range;
  if (range === undefined) return [];
  const isUnknown = unheardForMs < proxyPatienceMs && !names.isChosen;
  const warnings = [
    ...names.problems.map((message) =>
      nodeWarning("discovery_degraded", (node) => (node ? `On ${node}: ${message}` : message)),
    ),
    ...(isUnknown ? [] : unenforced(machine)),
  ];
  if (askedRange === undefined || askedRange === range) return warnings;
  return [
    ...warnings,
    nodeWarning(
      "address_range_ignored",
      `--address-range ${askedRange} has no effect: the cluster has agreed on ${range}, and addresses never change`,
      { remedy: "Leave it out." },
    ),
  ];
}

export function hasFirewall({ way }: NamesStatus): boolean {
  return way === "nftables" || way === "iptables";
}

/** Of the services whose key begins with `prefix`. */
export function unenforced(
  { self, state, names, runtime }: Omit<Machine, "askedRange">,
  prefix = "",
): readonly NodeWarning[] {
  if (runtime !== "process" && hasFirewall(names)) return [];
  const apart = [...state.tasks.values()]
    .filter(({ nodeId }) => nodeId === self)
    .flatMap(({ desired, result, service }) => {
      if (desired !== "running" || result !== undefined) return [];
      const { attachments = [], allow } = state.services.get(service)?.spec.network ?? {};
      const hasOwn = attachments.some(({ key, isInternal }) => key !== "default" || isInternal);
      return hasOwn || allow !== undefined ? [service] : [];
    });
  const services = [...new Set(apart)].filter((key) => key.startsWith(prefix)).sort(compareText);
  if (services.length === 0) return [];
  const what = (node = "this machine") =>
    `the separation of ${someOf(services)} (networks, internal, allow) is not enforced on ${node}`;
  const reason = "isolation_unenforced";
  if (runtime === "process") {
    const summary = (node?: string) =>
      `${what(node)}: tasks are plain processes, which share its network`;
    return [nodeWarning(reason, summary, { remedy: "Run them with Docker." })];
  }
  const summary = (node?: string) =>
    `${what(node)}: names ${names.way === "off" ? "are off" : "work without a firewall"}`;
  return [{ ...nodeWarning(reason, summary), message: `${summary()}. See: skein doctor` }];
}

const maxListed = 5;

/** As many of a list as a sentence bears. */
export function someOf(all: readonly string[]): string {
  const more = all.length - maxListed;
  return `${all.slice(0, maxListed).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}
