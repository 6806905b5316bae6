// Evaluates the rules that place a pod relative to others: affinity, anti-affinity and spread.

import { pluralize } from "../../lib/index.ts";
import { formatLabelSelector, matchesSelector } from "../../model/spec/pods/label-selector.ts";
import type { AffinityTerm, SpreadTerm } from "../../model/spec/pods/scheduling-spec.ts";
import { findUnmetConstraint, serviceKeyOf } from "../../model/state/index.ts";
import { identifyPod } from "../../model/state/objects/pod-identity.ts";
import { namespaceLabels } from "../../model/state/objects/stored-object.ts";
import { selectableLabels } from "../../model/state/scheduling/node-labels.ts";
import { podNamespaces } from "../../model/state/scheduling/pod-services.ts";
import { isInService, isVacating } from "../../model/state/scheduling/shutdown.ts";
import { isUpToDate, type NodeInfo, type SchedulerView } from "../scheduler-view.ts";
import type { NodeUsages } from "./node-usage.ts";
import { type PlacedPod, podsIn, repellingPods } from "./placed-pods.ts";
import type { PlacementRequest } from "./placement-request.ts";

type Context = {
  readonly view: SchedulerView;
  readonly usages: NodeUsages;
  readonly request: PlacementRequest;
  /** The pod that is being placed. */
  readonly self: Pick<PlacedPod, "namespace" | "labels">;
};

/** Returns why the pod may not run on a node. */
type Rule = (node: NodeInfo) => string | undefined;

/** The first required rule that each node breaks, by node id. */
export function topologyRefusals(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): Readonly<Record<string, string>> {
  const context = createContext(view, usages, request);
  if (context === undefined) return {};
  const { affinity = [], spread = [] } = request.template.sandbox?.scheduling ?? {};
  const rules = [
    ...affinity.filter(({ weight }) => !weight).map((term) => affinityRule(context, term)),
    ...symmetryRules(context),
    ...spread.filter(({ maxSkew }) => maxSkew).map((term) => spreadRule(context, term)),
  ];
  const refusals: Record<string, string> = {};
  for (const rule of rules) {
    for (const node of view.nodesInOrder) {
      const refusal = rule(node);
      if (refusal !== undefined) refusals[node.node.id] ??= refusal;
    }
  }
  return refusals;
}

/** Scores nodes by the pod's weighted preferences, then by its preferred spread. Lower is better. */
export function topologyRanker(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): (node: NodeInfo) => readonly number[] {
  const context = createContext(view, usages, request);
  if (context === undefined) return () => [];
  const { service, template } = request;
  const { preferredNodes = [], affinity = [], spread = [] } = template.sandbox?.scheduling ?? {};
  // Preferences aim at the result of a rollout, so the pods that it replaces do not count.
  const stays = ({ task }: PlacedPod) =>
    task.desired === "running" &&
    (task.service !== serviceKeyOf(service.spec) || isUpToDate(service, task.revision));
  const counter = (term: AffinityTerm | SpreadTerm) =>
    domainCounter(selectPods(context, term).filter(stays), term.topologyKey);
  const weights = affinity.flatMap((term) => {
    if (term.weight === undefined) return [];
    const [count, cost] = [counter(term), term.isAnti ? term.weight : -term.weight];
    return (node: NodeInfo) => cost * (count(node) ?? 0);
  });
  for (const { selector, weight } of preferredNodes)
    weights.push((node) => (matchesSelector(selector, selectableLabels(node)) ? -weight : 0));
  const crowding = spread.map(counter);
  return (node) => [
    weights.reduce((sum, cost) => sum + cost(node), 0),
    crowding.filter((count) => count(node) === undefined).length,
    crowding.reduce((sum, count) => sum + (count(node) ?? 0), 0),
  ];
}

function createContext(view: SchedulerView, usages: NodeUsages, request: PlacementRequest) {
  const { service, template, slot } = request;
  if (template.sandbox === undefined) return undefined;
  const { labels } = identifyPod(service.spec, template.sandbox, { id: "", slot });
  return { view, usages, request, self: { namespace: service.spec.namespace, labels } };
}

function affinityRule(context: Context, term: AffinityTerm): Rule {
  const { topologyKey: key, isAnti } = term;
  const pods = selectPods(context, term);
  const count = domainCounter(pods, key);
  const wanted = `pod with ${formatLabelSelector(term.selector)}`;
  if (isAnti)
    return (node) => (count(node) ? `pod anti-affinity: its ${key} has a ${wanted}` : undefined);
  // The first of the pods that attract each other may go anywhere.
  const isFirst = pods.length === 0 && selectsSelf(context, term, context.self.namespace);
  return (node) => {
    if (count(node) === undefined) return `pod affinity: it lacks the label ${key}`;
    return count(node) || isFirst ? undefined : `pod affinity: its ${key} has no ${wanted}`;
  };
}

/** Keeps the pod away from those whose required anti-affinity selects it. */
function symmetryRules(context: Context): readonly Rule[] {
  const conflicts = repellingPods(context.view, context.usages)
    .filter((pod) => !isMoving(context, pod))
    .flatMap((pod) => pod.repels.map((term) => ({ pod, term })))
    .filter(({ pod, term }) => selectsSelf(context, term, pod.namespace));
  return [...Map.groupBy(conflicts, ({ term }) => term.topologyKey)].map(([key, group]) => {
    const byDomain = new Map(group.map(({ pod }) => [domainOf(pod.node, key), pod]));
    byDomain.delete(undefined);
    return (node) => {
      const pod = byDomain.get(domainOf(node, key));
      const name = pod?.namespace === context.self.namespace ? pod.name : "another namespace's pod";
      return pod && `the anti-affinity of ${name} excludes its ${key}`;
    };
  });
}

function spreadRule(context: Context, term: SpreadTerm): Rule {
  const { view, request, self } = context;
  const { topologyKey: key, maxSkew = 1, minDomains = 1 } = term;
  const spec = { ...request.service.spec, template: request.template };
  const isSchedulable = ({ node, status }: NodeInfo) =>
    status === "alive" && isInService(node) && !node.isCordoned;
  const nodes = new Set(
    view.nodesInOrder
      .filter((node) => domainOf(node, key) !== undefined)
      .filter((node) => term.countsAllNodes || findUnmetConstraint(spec, node) === undefined)
      .filter((node) => !term.skipsUnschedulable || isSchedulable(node)),
  );
  const pods = selectPods(context, term).filter(
    ({ task, node }) => task.desired === "running" && nodes.has(node),
  );
  const count = domainCounter(pods, key);
  const domains = new Map(nodes.values().map((node) => [domainOf(node, key), count(node) ?? 0]));
  const fewest = domains.size < minDomains ? 0 : Math.min(...domains.values());
  const own = Number(matchesSelector(term.selector, self.labels));
  return (node) => {
    const here = count(node);
    if (here === undefined) return `topology spread: it lacks the label ${key}`;
    if (here + own - fewest <= maxSkew) return undefined;
    return `topology spread: its ${key} has ${pluralize(here, "matching pod")}, another has ${fewest}, and maxSkew is ${maxSkew}`;
  };
}

function selectPods(context: Context, term: AffinityTerm): readonly PlacedPod[] {
  const { view, usages, self } = context;
  return podNamespaces(view.state)
    .filter((namespace) => coversNamespace(view, term, self.namespace, namespace))
    .flatMap((namespace) => podsIn(view, usages, namespace))
    .filter((pod) => matchesSelector(term.selector, pod.labels) && !isMoving(context, pod));
}

/** `home` is the namespace of the pod that has the term. */
function selectsSelf({ view, self }: Context, term: AffinityTerm, home: string): boolean {
  return (
    coversNamespace(view, term, home, self.namespace) && matchesSelector(term.selector, self.labels)
  );
}

function coversNamespace(view: SchedulerView, term: AffinityTerm, home: string, other: string) {
  if (term.namespaces === undefined) return other === home;
  return term.namespaces.some((each) => matchesSelector(each, namespaceLabels(view.state, other)));
}

/** A pod that is being replaced stays until its successor fits, so it must not stand in its way. */
function isMoving({ request }: Context, { task, node }: PlacedPod): boolean {
  if (request.leaving.has(task.id)) return true;
  return isVacating(node.node) && task.service === serviceKeyOf(request.service.spec);
}

/** Counts the pods in a node's domain. The result is undefined for a node without the label. */
function domainCounter(pods: readonly PlacedPod[], key: string) {
  const byDomain = Map.groupBy(pods, ({ node }) => domainOf(node, key));
  return (node: NodeInfo): number | undefined => {
    const domain = domainOf(node, key);
    return domain === undefined ? undefined : (byDomain.get(domain)?.length ?? 0);
  };
}

function domainOf(node: NodeInfo, key: string): string | undefined {
  const labels = selectableLabels(node);
  return Object.hasOwn(labels, key) ? labels[key] : undefined;
}
