import { nodeId, type ServiceKey } from "../../../lib/index.ts";
import {
  replaceAddresses,
  type ServiceSpec,
  soleSubnet,
  type TaskTemplate,
} from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { maxReplicasOf } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import { serviceAddress, taskAddress } from "./address-table.ts";

/**
 * Replaces a manifest's static addresses in a container's settings with those that the cluster
 * allocated.
 */
export function substituteClusterAddresses(
  state: ClusterState,
  { namespace, network }: ServiceSpec,
  template: TaskTemplate,
): TaskTemplate {
  return replaceAddresses(template, (written) => {
    if (written === soleSubnet(network?.attachments)) return state.addresses?.range;
    const owners = [...state.services].filter(
      ([, { spec }]) =>
        spec.namespace === namespace &&
        spec.network?.attachments?.some(({ address }) => address === written),
    );
    // A renamed service has the address beside its stopped predecessor.
    const [key, owner] = owners.find(([, { spec }]) => !spec.isStopped) ?? owners[0] ?? [];
    return key && owner && findAllocatedAddress(state, key, owner.spec);
  });
}

/** For a single replica, uses the slot's address, which is also the source of its connections. */
function findAllocatedAddress(state: ClusterState, service: ServiceKey, spec: ServiceSpec) {
  if (maxReplicasOf(spec) !== 1) return serviceAddress(state, service);
  const task = tasksOf(state, service).find(({ desired }) => desired === "running");
  return taskAddress(state, task ?? { service, slot: 1, nodeId: nodeId("") });
}
