import { nodeId, type ServiceKey } from "../../../lib/index.ts";
import {
  replaceAddresses,
  type ServiceSpec,
  soleSubnet,
  type TaskTemplate,
} from "../../spec/index.ts";
import { type ClusterState, tasksOf } from "../cluster-state.ts";
import { mostReplicas } from "../scaling.ts";
import { serviceAddress, taskAddress } from "./address-book.ts";

/** A container of a service, told the cluster's addresses in place of those that its file chose. */
export function withRealAddresses(
  state: ClusterState,
  { namespace, network }: ServiceSpec,
  template: TaskTemplate,
): TaskTemplate {
  return replaceAddresses(template, (written) => {
    if (written === soleSubnet(network?.attachments)) return state.addresses?.range;
    for (const [key, { spec }] of state.services) {
      if (spec.namespace !== namespace) continue;
      const isOwner = spec.network?.attachments?.some(({ address }) => address === written);
      if (isOwner) return addressOf(state, key, spec);
    }
    return undefined;
  });
}

/** That of a single replica's place is also the one from which its calls come. */
function addressOf(state: ClusterState, service: ServiceKey, spec: ServiceSpec) {
  if (mostReplicas(spec) !== 1) return serviceAddress(state, service);
  const task = tasksOf(state, service).find(({ desired }) => desired === "running");
  return taskAddress(state, task ?? { service, slot: 1, nodeId: nodeId("") });
}
