// Gives a `pre_start` job one task for each copy of the storage that its service's replicas have.
// See docs/design/scheduling.md#migrations.

import { serviceKey } from "../../../lib/index.ts";
import { oneOffOrigin, runsPerNode, type ServiceSpec } from "../../spec/index.ts";
import { oneOffMode } from "../../spec/one-off.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { clusterVersionOf } from "../fsm/cluster-version.ts";
import {
  holdsHostPorts,
  listReplicaLocations,
  mustSpanNodes,
  nodesOfLocations,
} from "./replica-sharing.ts";
import { namedStorageWithoutClaims, slotCount } from "./storage-mounts.ts";

/** A leader of 0.6 would run the tasks of a step at the same time. */
const stepCopiesMinVersion = 11;

export function withTaskPerCopy(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): readonly ServiceSpec[] {
  if (clusterVersionOf(state) < stepCopiesMinVersion) return specs;
  const submitted = new Map(specs.map((spec) => [serviceKeyOf(spec), spec]));
  return specs.map((job) => {
    if (job.hook?.key !== "pre_start" || job.mode.kind !== "replicated-job") return job;
    const origin = serviceKey(job.namespace, oneOffOrigin(job) ?? "");
    const service = submitted.get(origin) ?? state.services.get(origin)?.spec;
    if (service === undefined || !writesToCopies(state, job, service)) return job;
    if (runsPerNode(service.mode)) return { ...job, mode: { kind: "global-job", retries: 0 } };
    // The job has no ports, but its tasks choose the nodes of replicas that have.
    const spread = holdsHostPorts(service) ? { maxReplicasPerNode: 1 } : {};
    const mode = { ...oneOffMode, completions: slotCount(service) };
    return { ...job, mode, placement: { ...job.placement, ...spread } };
  });
}

/** Whether a job can write to storage that the replicas of a service do not share. */
function writesToCopies(state: ClusterState, job: ServiceSpec, service: ServiceSpec): boolean {
  const isSingle = !runsPerNode(service.mode) && slotCount(service) === 1;
  if (isSingle || service.mode.kind === "replicated-job") return false;
  const ofSecondSlot = namedStorageWithoutClaims(job, job.template, 2).map(({ name }) => name);
  return namedStorageWithoutClaims(job, job.template, 1).some((mount) => {
    if (!mount.isWritten) return false;
    const isNamedAfterReplica = !ofSecondSlot.includes(mount.name) || mount.name.includes("{{");
    if (isNamedAfterReplica) return true;
    if (mount.isShared) return false;
    const locations = listReplicaLocations(state, { spec: service, mount, preparedBy: [] });
    return mustSpanNodes(service) || nodesOfLocations(locations).size > 1;
  });
}
