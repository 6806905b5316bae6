import { refused, type Verdicts, warns, works } from "./verdict.ts";

const affinityFields =
  "requiredDuringSchedulingIgnoredDuringExecution preferredDuringSchedulingIgnoredDuringExecution";

export const schedulingVerdicts: Verdicts = {
  ...works("PodSpec", "nodeName nodeSelector affinity topologySpreadConstraints priorityClassName"),
  ...works("PodSpec", "tolerations", "The only taint is that of a cordoned node."),
  ...warns("PodSpec", "priority", "has no effect. Set priorityClassName"),
  ...warns("PodSpec", "preemptionPolicy", "has no effect. Set it in the PriorityClass", [
    "PreemptLowerPriority",
  ]),
  ...refused(
    "PodSpec",
    "runtimeClassName",
    "every pod runs on its node's default runtime, which may isolate it less. Remove the field",
  ),
  ...warns("PodSpec", "schedulerName", "has no effect: Skein's scheduler places every pod", [
    "default-scheduler",
  ]),
  ...refused(
    "PodSpec",
    "schedulingGates",
    "the pod would start without waiting. Create it when it may run",
  ),
  ...works("Affinity", "nodeAffinity podAffinity podAntiAffinity"),
  ...works("NodeAffinity", affinityFields),
  ...works("PodAffinity", affinityFields),
  ...works("PodAntiAffinity", affinityFields),
  ...works("NodeSelector", "nodeSelectorTerms"),
  ...works("NodeSelectorTerm", "matchExpressions matchFields"),
  ...works("NodeSelectorRequirement", "key operator values"),
  ...works("PreferredSchedulingTerm", "weight preference"),
  ...works("WeightedPodAffinityTerm", "weight podAffinityTerm"),
  ...works("PodAffinityTerm", "labelSelector matchLabelKeys mismatchLabelKeys topologyKey"),
  ...works("PodAffinityTerm", "namespaces namespaceSelector"),
  ...works("TopologySpreadConstraint", "labelSelector matchLabelKeys topologyKey maxSkew"),
  ...works("TopologySpreadConstraint", "whenUnsatisfiable minDomains"),
  ...works("TopologySpreadConstraint", "nodeAffinityPolicy nodeTaintsPolicy"),
  ...works("Toleration", "key operator value effect"),
  ...warns(
    "Toleration",
    "tolerationSeconds",
    "has no effect: Skein decides when a failed node's pods are replaced",
    [300],
  ),

  ...works("PriorityClass", "value globalDefault preemptionPolicy description"),

  ...works("PodDisruptionBudgetSpec", "minAvailable maxUnavailable unhealthyPodEvictionPolicy"),
  ...works(
    "PodDisruptionBudgetSpec",
    "selector",
    "It does not select the pods of Compose services.",
  ),

  ...works("HorizontalPodAutoscalerSpec", "scaleTargetRef minReplicas maxReplicas behavior"),
  ...works("HorizontalPodAutoscalerSpec", "targetCPUUtilizationPercentage"),
  ...works("HorizontalPodAutoscalerSpec", "metrics", "At most one for each resource."),
  ...works("CrossVersionObjectReference", "apiVersion kind name"),
  ...works("MetricSpec", "type"),
  ...works("MetricSpec", "resource", "Resources other than cpu and memory are refused."),
  ...refused(
    "MetricSpec",
    "containerResource external object pods",
    "Skein scales only by the CPU and memory usage of whole pods. Use a Resource metric named cpu or memory",
  ),
  ...works("ResourceMetricSource", "name target"),
  ...works("MetricTarget", "type averageUtilization averageValue"),
  ...warns("MetricTarget", "value", "has no effect. Set averageValue"),
  ...works("HorizontalPodAutoscalerBehavior", "scaleUp scaleDown"),
  ...works("HPAScalingRules", "stabilizationWindowSeconds"),
  ...works("HPAScalingRules", "policies", "Any but the defaults warn, and have no effect."),
  ...works("HPAScalingPolicy", "type value periodSeconds"),
  ...refused(
    "HPAScalingRules",
    "selectPolicy",
    "Skein would still scale in this direction. Change minReplicas or maxReplicas instead",
    ["Max", "Min"],
  ),
  ...warns("HPAScalingRules", "tolerance", "has no effect: the tolerance is 10 %"),
};
