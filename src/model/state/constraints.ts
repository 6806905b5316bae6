// Evaluates placement constraints against a node's attributes.

import type { ServiceSpec } from "../spec/index.ts";
import type { ClusterNode } from "./cluster-state.ts";
import type { NodeReport } from "./observations.ts";

type Constraint = ServiceSpec["placement"]["constraints"][number];

/** A node's replicated record and its latest report. */
type KnownNode = {
  readonly node: ClusterNode;
  readonly report: Pick<NodeReport, "platform"> | undefined;
};

/**
 * Returns the first placement constraint that a node does not meet, if any. Platform constraints
 * pass until the node has reported.
 */
export function findUnmetConstraint(spec: ServiceSpec, node: KnownNode): Constraint | undefined {
  return spec.placement.constraints.find(({ key, operator, value }) => {
    if (key.startsWith("node.platform.") && node.report === undefined) return false;
    const actual = getNodeAttribute(node, key);
    if (operator === "in") return !value.split(",").some((each) => equalsIgnoreCase(each, actual));
    return equalsIgnoreCase(value, actual) !== (operator === "==");
  });
}

/** Constraint values are case-insensitive, as in Swarm. */
function equalsIgnoreCase(expected: string, actual: string | undefined): boolean {
  return expected.toLowerCase() === actual?.toLowerCase();
}

/** Formats `constraint node.labels.disk == ssd is not met (it is hdd)`. */
export function describeUnmetConstraint(
  { key, operator, value }: Constraint,
  node: KnownNode,
): string {
  const actual = getNodeAttribute(node, key);
  const detail = actual === undefined ? "it is not set" : `it is ${actual}`;
  return `constraint ${key} ${operator} ${value} is not met (${detail})`;
}

/** Returns a node's value for the key of a constraint or spread preference. */
export function getNodeAttribute({ node, report }: KnownNode, key: string): string | undefined {
  if (key.startsWith("node.labels.")) {
    const name = key.slice("node.labels.".length);
    return Object.hasOwn(node.labels, name) ? node.labels[name] : undefined;
  }
  switch (key) {
    case "node.id":
      return node.id;
    case "node.hostname":
      return node.name;
    case "node.platform.os":
      return report?.platform.os;
    case "node.platform.arch":
      return report?.platform.arch;
    default:
      return undefined;
  }
}
