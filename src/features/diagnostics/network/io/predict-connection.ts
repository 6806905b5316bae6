// Predicts from the discovery table whether a service can connect to a target, and if not, why.

import type { ReachTarget } from "../../../../api/contract/index.ts";
import { formatListeningPorts } from "../../../../api/views/task-network.ts";
import { findClosestMatch } from "../../../../lib/did-you-mean.ts";
import { type NodeId, splitServiceKey } from "../../../../lib/index.ts";
import { firstEphemeralPort } from "../../../../model/spec/limits.ts";
import { frontendKey, parseFrontendKey } from "../../../../model/state/frontends/frontend.ts";
import {
  type ClusterState,
  ipv4ToNumber,
  isInRange,
  isScaledToZero,
  memberStatus,
  nodeName,
  type Observations,
} from "../../../../model/state/index.ts";
import {
  commonNetworks,
  type DirectoryEntry,
  type DiscoveryService,
  type DiscoveryTask,
  findPolicyDenial,
  listEligibleTasks,
  ranks,
  resolveDnsName,
  type ServiceDirectory,
  selectTargetTasks,
  serviceZone,
} from "../../../../proxy/discovery/index.ts";
import { joinTruncated } from "./discovery-status.ts";
import { findFrontendObstacle } from "./explain-frontend.ts";
import { findEgressObstacle, findPolicyObstacle } from "./explain-policy.ts";

/** Part of the JSON output: never rename these codes. */
type Cause =
  | "unknown_name"
  | "no_network"
  | "no_common_network"
  | "not_allowed"
  | "network_policy"
  | "internal"
  | "no_replica"
  | "not_healthy"
  | "not_listening"
  | "localhost_only"
  | "silent_node"
  | "before_names"
  | "names_off"
  | "firewall"
  | "no_resolver"
  | "failed"
  | "not_known";

export type ReachabilityVerdict = {
  /** Null if nothing blocks the connection. */
  readonly cause: Cause | null;
  readonly message: string;
  readonly remedy: string;
};

/** The expected result of a connection, from the replicated and observed state. */
export type ConnectionPrediction = ReachabilityVerdict & {
  /** The port to probe. If none was requested, one on which a task listens. */
  readonly port?: number | undefined;
  /** The target name or address is outside the cluster. */
  readonly isExternal?: boolean;
  /**
   * The tasks that accept the connection, or would if they listened. Absent unless the target is a
   * service.
   */
  readonly tasks?: readonly DiscoveryTask[];
};

export type ConnectionQuery = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly directory: ServiceDirectory;
  readonly from: DiscoveryService;
  readonly target: ReachTarget;
};

/** Traces a connection to its first obstacle, with the same functions that the proxy uses. */
export function predictConnection(query: ConnectionQuery): ConnectionPrediction {
  const {
    directory,
    from,
    target: { host },
  } = query;
  if (from.networks.length === 0) {
    return {
      cause: "no_network",
      message: `${from.key} has no network.`,
      remedy: "Remove `network_mode: none` from its Compose file.",
    };
  }
  if (isIpv4Literal(host)) return predictAddress(query, host);
  const found = resolveDnsName(directory, from, host);
  if (found.kind === "alias" && found.target?.kind === "addresses")
    return predictAddress(query, found.target.addresses[0] ?? "");
  if (found.kind === "alias") return predictExternal(query, found.name);
  if (found.kind === "addresses") {
    const [address] = found.addresses;
    if (address !== undefined) return predictAddress(query, address);
    const remedy = `See: skein why ${from.key} --to ${host.slice("tasks.".length)}`;
    return {
      cause: "not_healthy",
      message: `${host} resolves to the healthy replicas, and there are none.`,
      remedy,
    };
  }
  const hidden = found.hidden ?? findHiddenService(query);
  if (hidden !== undefined) return noCommonNetworkVerdict(from, hidden);
  const labels = host.toLowerCase().replace(/\.$/, "");
  const obstacle = findHeadlessObstacle(query, labels);
  if (obstacle !== undefined) return obstacle;
  const isClusterName =
    !labels.includes(".") || /\.(\d+|svc)$/.test(labels) || labels.endsWith(serviceZone);
  return isClusterName ? unknownNameVerdict(query) : predictExternal(query, host);
}

/** The name of a headless frontend exists only while it has a ready pod. */
function findHeadlessObstacle(query: ConnectionQuery, host: string) {
  const { directory, from, target } = query;
  const [name = "", namespace = splitServiceKey(from.key).namespace] = host.split(".");
  const entry = directory.table.services.get(frontendKey(namespace, name));
  if (!entry?.frontend?.isHeadless || findPolicyDenial(from, entry)) return undefined;
  return findFrontendObstacle(query, entry, target);
}

export function isIpv4Literal(host: string): boolean {
  return !Number.isNaN(ipv4ToNumber(host));
}

/** Finds a matching service in another namespace, which the resolver hides from the client. */
function findHiddenService({
  directory,
  from,
  target: { host },
}: ConnectionQuery): DiscoveryService | undefined {
  const found = resolveDnsName(directory, undefined, host);
  const suggestion =
    found.kind === "addresses"
      ? found.addresses.flatMap((address) => directory.entries.get(address)?.service ?? [])
      : directory.byName.get(host.toLowerCase());
  return suggestion?.find((service) => commonNetworks(from, service).length === 0);
}

export function unknownNameVerdict({
  directory,
  from,
  target: { host },
}: ConnectionQuery): ReachabilityVerdict {
  const known = directory.listServices().flatMap((service) => {
    const { namespace, name } = parseFrontendKey(service.key) ?? splitServiceKey(service.key);
    const own = [
      name,
      `${name}.${namespace}`,
      ...service.places.map((slot) => `${name}.${slot.name}`),
    ];
    return service.isRemoved || service.isSandboxed
      ? []
      : commonNetworks(from, service).flatMap(({ aliases }) => [...own, ...aliases]);
  });
  const names = [...known, ...Object.keys({ ...from.links, ...from.externals })];
  const suggestion = findClosestMatch(
    host,
    names.filter((name) => name !== host),
  );
  return {
    cause: "unknown_name",
    message: `${from.key} cannot resolve the name "${host}".`,
    remedy:
      suggestion === undefined
        ? `List the services that it can reach: skein inspect ${from.key}`
        : `Did you mean "${suggestion}"?`,
  };
}

function noCommonNetworkVerdict(from: DiscoveryService, to: DiscoveryService): ReachabilityVerdict {
  const on = ({ key, networks }: DiscoveryService) =>
    `${key} is on ${joinTruncated(networks.map(({ name }) => name)) || "none"}`;
  const isSameNamespace = splitServiceKey(from.key).namespace === splitServiceKey(to.key).namespace;
  return {
    cause: "no_common_network",
    message: `The services share no network: ${on(from)}; ${on(to)}.`,
    remedy: [from, to].some(({ isSandboxed, frontend }) => isSandboxed ?? frontend)
      ? "Add the network `kubernetes` to the Compose service, with `external: true`."
      : `Add the same network to \`networks\` of both${isSameNamespace ? "" : ", with `external: true` in both files"}.`,
  };
}

function predictExternal(query: ConnectionQuery, outside: string): ConnectionPrediction {
  const {
    from,
    target: { host },
  } = query;
  const what = `${outside === host ? host : `${host} is an alias of ${outside}, which`} is outside the cluster`;
  if (!from.isInternal)
    return (
      findEgressObstacle(query) ?? {
        cause: null,
        message: `${what}.`,
        remedy: "",
        isExternal: outside === host,
      }
    );
  return {
    cause: "internal",
    message: `${what}, and all networks of ${from.key} are internal.`,
    remedy: "Add it to a network without `internal: true`.",
  };
}

function predictAddress(query: ConnectionQuery, address: string): ConnectionPrediction {
  const { directory, from, target } = query;
  if (address.startsWith("127.")) {
    return {
      cause: null,
      isExternal: true,
      message: `${address} is the task's own loopback address; use service names to reach other services.`,
      remedy: "",
    };
  }
  const entry = directory.entries.get(address);
  if (entry === undefined) {
    return isInRange(directory.range, address)
      ? unknownNameVerdict(query)
      : predictExternal(query, address);
  }
  const to = entry.service;
  const port = target.port ?? listEligibleTasks(entry).flatMap((task) => task[target.protocol])[0];
  const barrier = findPolicyDenial(from, to);
  if (barrier === undefined)
    return (
      predictWakeUp(query, to) ?? {
        port,
        ...(findFrontendObstacle(query, to, { ...target, port }) ??
          findPolicyObstacle(query, listEligibleTasks(entry), port) ??
          predictTasks(query, entry, port)),
      }
    );
  if (barrier === "no_common_network") return { port, ...noCommonNetworkVerdict(from, to) };
  const { namespace, name } = splitServiceKey(from.key);
  return {
    port,
    cause: barrier,
    message: `${from.key} is not in x-network.allow of ${to.key}, which lists ${joinTruncated(to.allow ?? []) || "no service"}.`,
    remedy: `Add "${splitServiceKey(to.key).namespace === namespace ? name : from.key}" to that list.`,
  };
}

/** Undefined unless the connection would wake a service that is scaled to zero. */
function predictWakeUp(
  { state, target }: ConnectionQuery,
  to: DiscoveryService,
): ConnectionPrediction | undefined {
  const service = state.services.get(to.key);
  const port = to.wakesAt?.[target.protocol].find((each) => each === (target.port ?? each));
  if (service === undefined || !isScaledToZero(service) || port === undefined) return undefined;
  const message = `${to.key} is scaled to zero; a connection to ${port}/${target.protocol} wakes it.`;
  return { port, tasks: [], cause: null, message, remedy: "" };
}

function predictTasks(
  query: ConnectionQuery,
  entry: DirectoryEntry,
  port: number | undefined,
): ConnectionPrediction {
  const {
    state,
    from,
    target: { protocol },
  } = query;
  const { service, slot, address } = entry;
  const name = slot === undefined ? service.key : `${service.key}.${slot}`;
  const tasks = port === undefined ? [] : selectTargetTasks(entry, protocol, port);
  if (tasks.length > 0) {
    const networks = joinTruncated(commonNetworks(from, service).map((each) => each.name));
    const nodes = joinTruncated(
      [...new Set(tasks.map(({ nodeId }) => nodeName(state, nodeId)))].sort(),
    );
    return {
      tasks,
      cause: null,
      message: `${name} is ${address} on network ${networks}, and listens on ${port}/${protocol} on ${nodes}.`,
      remedy: "",
    };
  }
  const routable = listEligibleTasks(entry);
  if (
    routable.length > 0 &&
    protocol === "udp" &&
    port !== undefined &&
    port >= firstEphemeralPort
  ) {
    return {
      tasks: routable,
      cause: "not_listening",
      message: `No known listener on ${port}/udp of ${name}: UDP ports from ${firstEphemeralPort} up must be declared.`,
      remedy: `Add \`expose: ["${port}/udp"]\` to the service.`,
    };
  }
  if (routable.length > 0) {
    const all = routable.flatMap(formatListeningPorts);
    // The list is truncated, so ports of the requested protocol come first.
    const ports = new Set([...all.filter((text) => text.endsWith(protocol)), ...all]);
    const requested =
      port === undefined ? `any ${protocol.toUpperCase()} port` : `${port}/${protocol}`;
    return {
      tasks: routable,
      cause: "not_listening",
      message: `${name} does not listen on ${requested}; it listens on ${joinTruncated([...ports]) || "no port"}.`,
      remedy:
        ports.size === 0
          ? `It may still be starting. See: skein logs ${service.key}`
          : "Connect to the container port, not the published one.",
    };
  }
  const remedy = `See: skein why ${service.key}`;
  if (entry.tasks.some(({ rank = 0 }) => rank >= ranks.unhealthy)) {
    return { cause: "not_healthy", message: `No replica of ${name} is healthy.`, remedy };
  }
  return (
    unreachableNodesVerdict(
      query,
      entry.tasks
        .map(({ nodeId }) => nodeId)
        .filter((node) => memberStatus(query.observations, node) !== "alive"),
    ) ?? { cause: "no_replica", message: `No replica of ${name} is running.`, remedy }
  );
}

/** Undefined if `nodes` is empty. */
export function unreachableNodesVerdict(
  { state, target }: ConnectionQuery,
  nodes: readonly NodeId[],
): ReachabilityVerdict | undefined {
  if (nodes.length === 0) return undefined;
  const names = joinTruncated([...new Set(nodes)].map((node) => nodeName(state, node)));
  return {
    cause: "silent_node",
    message: `No response from ${names}, where ${target.host} runs.`,
    remedy: "See: skein doctor",
  };
}
