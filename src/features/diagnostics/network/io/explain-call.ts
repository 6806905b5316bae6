// Combines the prediction for a service connection with probe results from both ends into a
// verdict.

import type { NodeId } from "../../../../lib/index.ts";
import { nodeName } from "../../../../model/state/index.ts";
import {
  type Expectation,
  isAddress,
  type Question,
  silence,
  unknownName,
  type Verdict,
} from "./expect-call.ts";
import { blockedWords, type Sight } from "./on-site.ts";
import { hasFirewall, type MachineNames, processesNeed, wayWords } from "./own-names.ts";
import type { Probed } from "./probe.ts";

/**
 * The report of a destination node. `names`, its discovery status, is absent if it did not respond.
 */
export type FarEnd = {
  readonly node: NodeId;
  readonly names?: MachineNames;
  readonly isOnLoopback?: boolean | undefined;
};

/** The source task and its probe result. `names` is absent if its node did not respond. */
export type NearEnd = Partial<Sight> & {
  readonly node: string;
  readonly hasNames: boolean;
  readonly isProcess: boolean;
};

export type Evidence = {
  readonly expected: Expectation;
  /** Absent if the service has no running task. */
  readonly near?: NearEnd;
  readonly far: readonly FarEnd[];
};

const rules: readonly Verdict["cause"][] = [
  "no_network",
  "no_common_network",
  "not_allowed",
  "internal",
];

/**
 * A probe result overrides the prediction. A policy denial is reported before a fault, which it
 * would outlast.
 */
export function explainCall(question: Question, evidence: Evidence): Verdict {
  const { expected, near } = evidence;
  const outcome = near?.probed?.outcome;
  const isRule = rules.includes(expected.cause);
  const isKnownOutside =
    outcome === "resolved" && expected.cause === "unknown_name" && !isAddress(question.target.host);
  if (outcome === "answered" || outcome === "accepted" || isKnownOutside) {
    if (expected.cause === null) return expected;
    const message = `The target responds nevertheless. ${expected.message}`;
    return {
      cause: null,
      message,
      remedy: isRule ? "To see where network policy is not enforced: skein status" : "",
    };
  }
  if (isRule) return unenforcedRule(evidence) ?? expected;
  return (
    (near && nearFault(question, near, expected)) ??
    farFault(question, evidence) ??
    (expected.cause === null ? unforeseen(question, evidence) : expected)
  );
}

/** The proxy enforces the other policies, but only a firewall can block egress. */
function unenforcedRule({ expected, near }: Evidence): Verdict | undefined {
  if (expected.cause !== "internal" || near?.names === undefined) return undefined;
  if (hasFirewall(near.names) && !near.isProcess) return undefined;
  return {
    cause: "not_known",
    message: `${expected.message} But ${near.node} does not enforce this, so egress is open.`,
    remedy: "See: skein status",
  };
}

function nearFault(
  { from, target }: Question,
  { node, names, blocked, hasNames, isProcess, probed }: NearEnd,
  { isOutside }: Expectation,
): Verdict | undefined {
  if (names === undefined) {
    return {
      cause: "not_known",
      message: `No response from ${node}, where the source task runs.`,
      remedy: "See: skein doctor",
    };
  }
  // For an external target, only the resolver matters, and only if the container uses it.
  if (isOutside && probed?.outcome !== "no_resolver") return undefined;
  if (names.way === "off") return { cause: "names_off", ...wayWords(node, names) };
  if (blocked !== undefined) {
    return {
      cause: blocked.rule === undefined ? "no_resolver" : "firewall",
      ...blockedWords(node, blocked),
    };
  }
  if (hasNames || isAddress(target.host)) return undefined;
  return {
    cause: "before_names",
    message: isProcess
      ? `The task was started without service discovery. ${processesNeed}`
      : "The container was created before its node had service discovery, so it cannot resolve service names.",
    remedy: `Replace it: skein restart ${from.key}`,
  };
}

function farFault(question: Question, { expected, far }: Evidence): Verdict | undefined {
  const { state, target } = question;
  if (expected.cause === "not_listening" && far.some(({ isOnLoopback }) => isOnLoopback)) {
    return {
      cause: "localhost_only",
      message: `${target.host} listens on ${target.port}/${target.protocol} only on localhost.`,
      remedy: "Make the program listen on 0.0.0.0.",
    };
  }
  // Connections fail over between nodes, so one working node is enough.
  if (expected.cause !== null || far.some(({ names }) => names && !names.isProxyOld))
    return undefined;
  for (const { node, names } of far) {
    if (names) return { cause: "names_off", ...wayWords(nodeName(state, node), names) };
  }
  return silence(
    question,
    far.map(({ node }) => node),
  );
}

/** Judges the probe result when the cluster state shows no obstacle. */
function unforeseen(question: Question, { expected, near }: Evidence): Verdict {
  const outcome = near?.probed?.outcome;
  const isService = expected.tasks !== undefined;
  if (outcome === "resolved") return expected;
  if (outcome === undefined || outcome === "sent")
    return isService ? expected : { ...expected, cause: "not_known" };
  if (outcome === "no_name" && expected.isOutside) return unknownName(question);
  const remedy = isService
    ? "Either the program rejects the connection, or the network path to it is broken. See: skein doctor"
    : `Check that host, its DNS name and the route to it from ${near?.node}. After a firewall flush, restart Docker to restore container egress.`;
  return {
    cause: "failed",
    message: `${expected.message} No policy blocks the connection, but it fails.`,
    remedy,
  };
}

/** Formats a probe result as a sentence fragment. */
export function probedText({ address, outcome }: Probed, port: number | undefined): string {
  const called = `${address}:${port}`;
  return {
    no_resolver: "the DNS query got no response",
    no_name: "the name has no address",
    lookup_failed: "the DNS lookup failed",
    resolved: `it resolves to ${address}; no port was given, so no connection was tried`,
    answered: `${called} responded`,
    accepted: `${called} accepted the connection`,
    sent: `a datagram to ${called} was not refused, which is all that UDP shows without a reply`,
    refused: `${called} refused the connection`,
    reset: `the connection to ${called} was reset`,
    timed_out: `the connection to ${called} timed out`,
    unreachable: `there is no route to ${called}`,
  }[outcome];
}
