// Compiles the fields of a pod spec that choose its node.

import type { INodeSelectorTerm } from "kubernetes-models/v1/NodeSelectorTerm";
import type { IPodAffinity } from "kubernetes-models/v1/PodAffinity";
import type { IPodAffinityTerm } from "kubernetes-models/v1/PodAffinityTerm";
import type { IToleration } from "kubernetes-models/v1/Toleration";
import type { ITopologySpreadConstraint } from "kubernetes-models/v1/TopologySpreadConstraint";
import type { LabelSelector } from "../../../model/spec/pods/label-selector.ts";
import type {
  AffinityTerm,
  SchedulingSpec,
  SpreadTerm,
} from "../../../model/spec/pods/scheduling-spec.ts";
import type { TaskTemplate } from "../../../model/spec/service-spec.ts";
import { nodeNameKey } from "../../../model/state/scheduling/node-labels.ts";
import { toSelector } from "../selectors.ts";
import type { Part, PodContext } from "./pod-context.ts";

export const cordonTaint = {
  key: "node.kubernetes.io/unschedulable",
  effect: "NoSchedule",
} as const;

const matchesNothing: LabelSelector = [{ key: nodeNameKey, operator: "In", values: [] }];

export function compilePlacement(pod: PodContext): Part<TaskTemplate> {
  const { nodeName, priorityClassName, tolerations = [] } = pod.spec;
  const scheduling: Part<SchedulingSpec> = {
    nodes: compileNodes(pod),
    priorityClass: priorityClassName || undefined,
    toleratesCordon: nodeName || tolerations.some(toleratesCordon) ? true : undefined,
    // Naming a node bypasses the rules about other pods, as it does in Kubernetes.
    ...(!nodeName && compileTopology(pod)),
  };
  return Object.values(scheduling).some(Boolean) ? { sandbox: { scheduling } } : {};
}

function compileNodes({ spec: { nodeName, nodeSelector, affinity } }: PodContext) {
  const matchLabels = { ...nodeSelector, ...(nodeName && { [nodeNameKey]: nodeName }) };
  const common = toSelector({ matchLabels });
  const required = affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  if (required === undefined) return common.length > 0 ? [common] : undefined;
  return required.nodeSelectorTerms.map((term) => [...common, ...toNodeSelector(term)]);
}

export function toNodeSelector({
  matchExpressions = [],
  matchFields = [],
}: INodeSelectorTerm = {}) {
  return (
    nonEmpty(toSelector({ matchExpressions: [...matchExpressions, ...matchFields] })) ??
    matchesNothing
  );
}

function compileTopology(pod: PodContext): Part<SchedulingSpec> {
  const { affinity = {}, topologySpreadConstraints = [] } = pod.spec;
  const preferred = affinity.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  return {
    preferredNodes: nonEmpty(
      preferred.map(({ weight, preference }) => ({ weight, selector: toNodeSelector(preference) })),
    ),
    affinity: nonEmpty([
      ...compileAffinity(pod, affinity.podAffinity),
      ...compileAffinity(pod, affinity.podAntiAffinity).map((term) => ({
        ...term,
        isAnti: true as const,
      })),
    ]),
    spread: nonEmpty(topologySpreadConstraints.map((each) => compileSpread(pod, each))),
  };
}

function compileAffinity(pod: PodContext, affinity: IPodAffinity = {}): AffinityTerm[] {
  const required = affinity.requiredDuringSchedulingIgnoredDuringExecution ?? [];
  const preferred = affinity.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  return [
    ...required.map((term) => compileTerm(pod, term)),
    ...preferred.map(({ weight, podAffinityTerm }) => ({
      ...compileTerm(pod, podAffinityTerm),
      weight,
    })),
  ];
}

function compileTerm(pod: PodContext, term: IPodAffinityTerm): AffinityTerm {
  const { topologyKey, namespaces: values = [], namespaceSelector } = term;
  const local = { selector: toPodSelector(pod, term), topologyKey };
  if (!namespaceSelector && values.every((each) => each === pod.namespace)) return local;
  const listed: LabelSelector = [{ key: "kubernetes.io/metadata.name", operator: "In", values }];
  return {
    ...local,
    namespaces: namespaceSelector ? [listed, toSelector(namespaceSelector)] : [listed],
  };
}

function compileSpread(pod: PodContext, constraint: ITopologySpreadConstraint): SpreadTerm {
  const { topologyKey, maxSkew, minDomains } = constraint;
  return {
    selector: toPodSelector(pod, constraint),
    topologyKey,
    ...(constraint.whenUnsatisfiable === "DoNotSchedule" && { maxSkew }),
    ...(minDomains && { minDomains }),
    ...(constraint.nodeAffinityPolicy === "Ignore" && { countsAllNodes: true }),
    ...(constraint.nodeTaintsPolicy === "Honor" && { skipsUnschedulable: true }),
  };
}

function toPodSelector({ labels }: PodContext, term: IPodAffinityTerm): LabelSelector {
  if (term.labelSelector === undefined) return matchesNothing;
  const compareWithOwn = (operator: "In" | "NotIn", keys: readonly string[] = []) =>
    Object.entries(labels)
      .filter(([key]) => keys.includes(key))
      .map(([key, value]) => ({ key, operator, values: [value] }));
  return [
    ...toSelector(term.labelSelector),
    ...compareWithOwn("In", term.matchLabelKeys),
    ...compareWithOwn("NotIn", term.mismatchLabelKeys),
  ];
}

function toleratesCordon({ key, effect, value }: IToleration): boolean {
  return (!key || key === cordonTaint.key) && (!effect || effect === cordonTaint.effect) && !value;
}

function nonEmpty<Item>(items: Item[]): Item[] | undefined {
  return items.length > 0 ? items : undefined;
}
