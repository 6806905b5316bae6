import { rbacResources, serviceAccountResource } from "../access/resources.ts";
import { namespaceResource } from "../cluster/namespace.ts";
import { refusedResources } from "../cluster/refused-kinds.ts";
import { resourceQuotaResource } from "../cluster/resource-quota.ts";
import type { Resource } from "../resource.ts";
import type { KubernetesDeps } from "./deps.ts";

/** All kinds, in the order of `kubectl get all`. A group's first version is the preferred one. */
export function createResources(_deps: KubernetesDeps): readonly Resource[] {
  return [
    namespaceResource,
    resourceQuotaResource,
    serviceAccountResource,
    ...rbacResources,
    ...refusedResources,
  ];
}
