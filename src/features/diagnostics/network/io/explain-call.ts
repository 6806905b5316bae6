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

/** What a machine that is called says. Without `names`, it has not answered. */
export type FarEnd = {
  readonly node: NodeId;
  readonly names?: MachineNames;
  readonly isOnLoopback?: boolean | undefined;
};

/** What is known of the one who calls. Without `names`, its machine has not answered. */
export type NearEnd = Partial<Sight> & {
  readonly node: string;
  readonly hasNames: boolean;
  readonly isProcess: boolean;
};

export type Evidence = {
  readonly expected: Expectation;
  /** Absent where no task of the service runs. */
  readonly near?: NearEnd;
  readonly far: readonly FarEnd[];
};

const rules: readonly Verdict["cause"][] = [
  "no_network",
  "no_common_network",
  "not_allowed",
  "internal",
];

/** What was seen counts before what was expected; a rule before a fault, as it would stay. */
export function explainCall(question: Question, evidence: Evidence): Verdict {
  const { expected, near } = evidence;
  const outcome = near?.probed?.outcome;
  const isRule = rules.includes(expected.cause);
  const isKnownOutside =
    outcome === "resolved" && expected.cause === "unknown_name" && !isAddress(question.target.host);
  if (outcome === "answered" || outcome === "accepted" || isKnownOutside) {
    if (expected.cause === null) return expected;
    const message = `Something answers all the same. ${expected.message}`;
    return {
      cause: null,
      message,
      remedy: isRule ? "Where rules are not enforced: skein status" : "",
    };
  }
  if (isRule) return unenforcedRule(evidence) ?? expected;
  return (
    (near && nearFault(question, near, expected)) ??
    farFault(question, evidence) ??
    (expected.cause === null ? unforeseen(question, evidence) : expected)
  );
}

/** The proxy refuses by the other rules; the way out only a firewall can close. */
function unenforcedRule({ expected, near }: Evidence): Verdict | undefined {
  if (expected.cause !== "internal" || near?.names === undefined) return undefined;
  if (hasFirewall(near.names) && !near.isProcess) return undefined;
  return {
    cause: "not_known",
    message: `${expected.message} But ${near.node} does not enforce that: the way out is open.`,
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
      message: `No answer comes from ${node}, where the caller runs.`,
      remedy: "See: skein doctor",
    };
  }
  // For what is outside, a container needs at most the resolver, and only if it asks that.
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
      ? `It was started without names. ${processesNeed}`
      : "Its container was made before its machine had names, and finds none.",
    remedy: `Replace it: skein restart ${from.key}`,
  };
}

function farFault(question: Question, { expected, far }: Evidence): Verdict | undefined {
  const { state, target } = question;
  if (expected.cause === "not_listening" && far.some(({ isOnLoopback }) => isOnLoopback)) {
    return {
      cause: "localhost_only",
      message: `${target.host} listens on ${target.port}/${target.protocol} only on its own localhost.`,
      remedy: "Have its program listen on 0.0.0.0.",
    };
  }
  // A call goes on to the next machine: one that works is enough.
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

/** Nothing that the cluster knows speaks against it. */
function unforeseen(question: Question, { expected, near }: Evidence): Verdict {
  const outcome = near?.probed?.outcome;
  const isService = expected.tasks !== undefined;
  if (outcome === "resolved") return expected;
  if (outcome === undefined || outcome === "sent")
    return isService ? expected : { ...expected, cause: "not_known" };
  if (outcome === "no_name" && expected.isOutside) return unknownName(question);
  const remedy = isService
    ? "Unless its program turns callers away, the way to it is broken. See: skein doctor"
    : `Look at that host and its name, and at the way to it from ${near?.node}. After a flush of the firewall, containers get out again once Docker is restarted.`;
  return {
    cause: "failed",
    message: `${expected.message} No rule forbids the call, yet it fails.`,
    remedy,
  };
}

/** What a try came to, as a part of a sentence. */
export function probedText({ address, outcome }: Probed, port: number | undefined): string {
  const called = `${address}:${port}`;
  return {
    no_resolver: "the question for the name got no answer",
    no_name: "the name has no address",
    lookup_failed: "the resolver could not find out what the name means",
    resolved: `it stands for ${address}; without a port nothing was called`,
    answered: `${called} answered`,
    accepted: `${called} took the connection`,
    sent: `a datagram to ${called} was not refused, which is all that UDP shows without an answer`,
    refused: `${called} refused`,
    reset: `the connection to ${called} was reset`,
    timed_out: `${called} did not answer`,
    unreachable: `there is no way to ${called}`,
  }[outcome];
}
