// Evaluates placement constraints against a node's attributes.

import { findUnfitContainer, formatPlatforms } from "../spec/images/platform-images.ts";
import type { ServiceSpec } from "../spec/index.ts";
import { matchesSelector } from "../spec/pods/label-selector.ts";
import { isPlatformLabel, type KnownNode, selectableLabels } from "./scheduling/node-labels.ts";

/** One of a service's constraints, or one requirement of a pod's node selector. */
type Constraint = { readonly key: string; readonly operator: string; readonly value: string };

/** The key of the constraint that follows from a service's images. No user can write it. */
const imagePlatformKey = "image.platform";

/**
 * Returns the first placement constraint that a node does not meet, if any. That includes the
 * platforms of the service's images. Platform constraints pass until the node has reported.
 */
export function findUnmetConstraint(spec: ServiceSpec, node: KnownNode): Constraint | undefined {
  return findUnmetRule(spec, node) ?? findUnmetPlatform(spec, node);
}

export function findUnmetPlatform(
  { template }: ServiceSpec,
  { report }: KnownNode,
): Constraint | undefined {
  const hasNoLimit = template.platformImages === undefined && template.pod === undefined;
  if (hasNoLimit || report === undefined) return undefined;
  const unfit = findUnfitContainer(template, `${report.platform.os}/${report.platform.arch}`);
  return unfit && { key: imagePlatformKey, operator: "in", value: formatPlatforms(unfit) };
}

/** Like {@link findUnmetConstraint}, for only the constraints and selectors that the user wrote. */
export function findUnmetRule(spec: ServiceSpec, node: KnownNode): Constraint | undefined {
  const unmet = spec.placement.constraints.find((constraint) => !meetsConstraint(constraint, node));
  return unmet ?? findUnmetPodRequirement(spec, node);
}

export function meetsConstraint({ key, operator, value }: Constraint, node: KnownNode): boolean {
  if (key.startsWith("node.platform.") && node.report === undefined) return true;
  const actual = getNodeAttribute(node, key);
  if (operator === "in") return value.split(",").some((each) => equalsIgnoreCase(each, actual));
  return equalsIgnoreCase(value, actual) === (operator === "==");
}

/** If a node matches none of the pod's selectors, returns what it lacks for the first. */
function findUnmetPodRequirement({ template }: ServiceSpec, node: KnownNode) {
  if (template.sandbox === undefined) return undefined;
  // A plain process has no network namespace to share.
  if (node.report?.runtime === "process")
    return { key: "node.runtime", operator: "!=", value: "process" };
  const unmet = (template.sandbox.scheduling?.nodes ?? []).map((selector) =>
    selector
      .filter(({ key }) => node.report !== undefined || !isPlatformLabel(key))
      .find((requirement) => !matchesSelector([requirement], selectableLabels(node))),
  );
  const [first] = unmet;
  if (first === undefined || unmet.includes(undefined)) return undefined;
  return { key: first.key, operator: first.operator, value: first.values.join(",") };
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
  if (key === imagePlatformKey)
    return `the image is for ${value} (the node is ${node.report?.platform.arch})`;
  const actual =
    getNodeAttribute(node, key) ?? new Map(Object.entries(selectableLabels(node))).get(key);
  const detail = actual === undefined ? "it is not set" : `it is ${actual}`;
  return `constraint ${key} ${operator}${value && ` ${value}`} is not met (${detail})`;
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
    case "node.runtime":
      return report?.runtime;
    default:
      return undefined;
  }
}
