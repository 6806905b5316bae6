// Combines the prediction for a service connection with probe results from both ends into a
// verdict.

import type { NodeId } from "../../../../lib/index.ts";
import {
  describeDiscoveryBackend,
  hasFirewall,
  type NodeDiscovery,
  processRuntimeHint,
} from "./discovery-status.ts";
import {
  type ConnectionPrediction,
  type ConnectionQuery,
  isIpv4Literal,
  type ReachabilityVerdict,
  unknownNameVerdict,
  unreachableNodesVerdict,
} from "./predict-connection.ts";
import type { ConnectionProbeResult } from "./probe.ts";
import { describeBlockedResolver, type ProbeReport } from "./task-prober.ts";

/**
 * The report of a destination node. `names`, its discovery status, is absent if it did not respond.
 */
export type DestinationReport = {
  readonly node: NodeId;
  readonly names?: NodeDiscovery;
  readonly isOnLoopback?: boolean | undefined;
};

/** The source task and its probe result. `names` is absent if its node did not respond. */
export type SourceReport = Partial<ProbeReport> & {
  readonly node: string;
  readonly hasNames: boolean;
  readonly isProcess: boolean;
};

export type ConnectionEvidence = {
  readonly expected: ConnectionPrediction;
  /** Absent if the service has no running task. */
  readonly source?: SourceReport;
  readonly destinations: readonly DestinationReport[];
};

const policyCauses: readonly ReachabilityVerdict["cause"][] = [
  "no_network",
  "no_common_network",
  "not_allowed",
  "network_policy",
  "internal",
];

/**
 * A probe result overrides the prediction. A policy denial is reported before a fault, which it
 * would outlast.
 */
export function explainConnection(
  query: ConnectionQuery,
  evidence: ConnectionEvidence,
): ReachabilityVerdict {
  const { expected, source } = evidence;
  const outcome = source?.probed?.outcome;
  const isPolicy = policyCauses.includes(expected.cause);
  const resolvesExternally =
    outcome === "resolved" &&
    expected.cause === "unknown_name" &&
    !isIpv4Literal(query.target.host);
  if (outcome === "answered" || outcome === "accepted" || resolvesExternally) {
    if (expected.cause === null) return expected;
    const message = `The target responds nevertheless. ${expected.message}`;
    return {
      cause: null,
      message,
      remedy: isPolicy ? "To see where network policy is not enforced: skein status" : "",
    };
  }
  if (isPolicy) return findUnenforcedPolicy(evidence) ?? expected;
  return (
    (source && findSourceFault(query, source, expected)) ??
    findDestinationFault(query, evidence) ??
    (expected.cause === null ? explainProbeResult(query, evidence) : expected)
  );
}

/** The proxy enforces the other policies, but only a firewall can block egress. */
function findUnenforcedPolicy({
  expected,
  source,
}: ConnectionEvidence): ReachabilityVerdict | undefined {
  if (expected.cause !== "internal" || source?.names === undefined) return undefined;
  if (hasFirewall(source.names) && !source.isProcess) return undefined;
  return {
    cause: "not_known",
    message: `${expected.message} But ${source.node} does not enforce this, so egress is open.`,
    remedy: "See: skein status",
  };
}

function findSourceFault(
  { from, target }: ConnectionQuery,
  { node, names, blocked, hasNames, isProcess, probed }: SourceReport,
  { isExternal }: ConnectionPrediction,
): ReachabilityVerdict | undefined {
  if (names === undefined) {
    return {
      cause: "not_known",
      message: `No response from ${node}, where the source task runs.`,
      remedy: "See: skein doctor",
    };
  }
  // For an external target, only the resolver matters, and only if the container uses it.
  if (isExternal && probed?.outcome !== "no_resolver") return undefined;
  if (names.way === "off") return { cause: "names_off", ...describeDiscoveryBackend(node, names) };
  if (blocked !== undefined) {
    return {
      cause: blocked.rule === undefined ? "no_resolver" : "firewall",
      ...describeBlockedResolver(node, blocked),
    };
  }
  if (hasNames || isIpv4Literal(target.host)) return undefined;
  return {
    cause: "before_names",
    message: isProcess
      ? `The task was started without service discovery. ${processRuntimeHint}`
      : "The container was created before its node had service discovery, so it cannot resolve service names.",
    remedy: `Replace it: skein restart ${from.key}`,
  };
}

function findDestinationFault(
  query: ConnectionQuery,
  { expected, destinations }: ConnectionEvidence,
): ReachabilityVerdict | undefined {
  const { target } = query;
  if (expected.cause === "not_listening" && destinations.some(({ isOnLoopback }) => isOnLoopback)) {
    return {
      cause: "localhost_only",
      message: `${target.host} listens on ${target.port}/${target.protocol} only on localhost.`,
      remedy: "Make the program listen on 0.0.0.0.",
    };
  }
  // Connections fail over between nodes, so one working node is enough.
  if (expected.cause !== null || destinations.some(({ names }) => names)) return undefined;
  return unreachableNodesVerdict(
    query,
    destinations.map(({ node }) => node),
  );
}

/** Judges the probe result when the cluster state shows no obstacle. */
function explainProbeResult(
  query: ConnectionQuery,
  { expected, source }: ConnectionEvidence,
): ReachabilityVerdict {
  const outcome = source?.probed?.outcome;
  const isService = expected.tasks !== undefined;
  if (outcome === "resolved") return expected;
  if (outcome === undefined || outcome === "sent")
    return isService ? expected : { ...expected, cause: "not_known" };
  if (outcome === "no_name" && expected.isExternal) return unknownNameVerdict(query);
  const remedy = isService
    ? "Either the program rejects the connection, or the network path to it is broken. See: skein doctor"
    : `Check that host, its DNS name and the route to it from ${source?.node}. After a firewall flush, restart Docker to restore container egress.`;
  return {
    cause: "failed",
    message: `${expected.message} No policy blocks the connection, but it fails.`,
    remedy,
  };
}

/** Formats a probe result as a sentence fragment. */
export function formatProbeResult(
  { address, outcome }: ConnectionProbeResult,
  port: number | undefined,
): string {
  const endpoint = `${address}:${port}`;
  return {
    no_resolver: "the DNS query got no response",
    no_name: "the name has no address",
    lookup_failed: "the DNS lookup failed",
    resolved: `it resolves to ${address}; no port was given, so no connection was tried`,
    answered: `${endpoint} responded`,
    accepted: `${endpoint} accepted the connection`,
    sent: `a datagram to ${endpoint} was not refused, which is all that UDP shows without a reply`,
    refused: `${endpoint} refused the connection`,
    reset: `the connection to ${endpoint} was reset`,
    timed_out: `the connection to ${endpoint} timed out`,
    unreachable: `there is no route to ${endpoint}`,
  }[outcome];
}
