import { rbacResources, serviceAccountResource } from "../access/resources.ts";
import { namespaceResource } from "../cluster/namespace.ts";
import { refusedResources } from "../cluster/refused-kinds.ts";
import { resourceQuotaResource } from "../cluster/resource-quota.ts";
import { networkPolicyResource } from "../policies/network-policy.ts";
import type { Resource } from "../resource.ts";
import { routeResources } from "../routes/resources.ts";
import { endpointSliceResource, endpointsResource } from "../services/endpoints.ts";
import { serviceResource } from "../services/service.ts";
import { workloadResources } from "../workloads/resources.ts";
import type { KubernetesDeps } from "./deps.ts";

/** All kinds, in the order of `kubectl get all`. A group's first version is the preferred one. */
export function createResources(deps: KubernetesDeps): readonly Resource[] {
  return [
    ...workloadResources(deps),
    serviceResource,
    endpointsResource,
    endpointSliceResource,
    namespaceResource,
    resourceQuotaResource,
    serviceAccountResource,
    ...routeResources,
    networkPolicyResource,
    ...rbacResources,
    ...refusedResources,
  ];
}
