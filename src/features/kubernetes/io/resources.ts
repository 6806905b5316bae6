import { rbacResources } from "../access/rbac.ts";
import { serviceAccountResource } from "../access/service-account.ts";
import { limitRangeResource } from "../admission/limit-range.ts";
import { createEventResource } from "../cluster/events.ts";
import { leaseResource } from "../cluster/lease.ts";
import { createMetricsFeed, createMetricsResources } from "../cluster/metrics.ts";
import { namespaceResource } from "../cluster/namespace.ts";
import { refusedResources } from "../cluster/refused-kinds.ts";
import { createQuotaResource } from "../cluster/resource-quota.ts";
import { networkPolicyResource } from "../policies/network-policy.ts";
import type { Resource } from "../resource.ts";
import { routeResources } from "../routes/resources.ts";
import { createAutoscalerResources } from "../scheduling/autoscaler.ts";
import { disruptionBudgetResource } from "../scheduling/disruption-budget.ts";
import { nodeResource } from "../scheduling/node.ts";
import { priorityClassResource } from "../scheduling/priority-class.ts";
import { endpointSliceResource, endpointsResource } from "../services/endpoints.ts";
import { serviceResource } from "../services/service.ts";
import { claimResource } from "../storage/claim.ts";
import { persistentVolumeResource } from "../storage/persistent-volume.ts";
import { storageClassResource } from "../storage/storage-class.ts";
import { createConfigMapResource } from "../values/config-map.ts";
import { createSecretResource } from "../values/secret.ts";
import { workloadResources } from "../workloads/resources.ts";
import type { KubernetesDeps } from "./deps.ts";

/** All kinds, in the order of `kubectl get all`. A group's first version is the preferred one. */
export function createResources(deps: KubernetesDeps): readonly Resource[] {
  const workloads = workloadResources(deps);
  const resources: readonly Resource[] = [
    ...workloads,
    serviceResource,
    endpointsResource,
    endpointSliceResource,
    ...createAutoscalerResources(createMetricsFeed(deps, "tasks")),
    disruptionBudgetResource,
    priorityClassResource,
    nodeResource,
    namespaceResource,
    limitRangeResource,
    createConfigMapResource(deps),
    createSecretResource(deps.valueSets),
    claimResource,
    persistentVolumeResource,
    storageClassResource,
    serviceAccountResource,
    ...routeResources,
    networkPolicyResource,
    ...rbacResources,
    leaseResource,
    ...refusedResources,
    createEventResource(deps, workloads.find(({ kind }) => kind === "Pod")?.derived),
    ...createMetricsResources(deps),
  ];
  return [...resources, createQuotaResource(resources)];
}
