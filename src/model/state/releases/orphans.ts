// The services that a deploy removes. They stay until its release has succeeded, and run on unless
// they must make way. See docs/design/scheduling.md#removals.

import { editMap, withEntry } from "../../../lib/persistent-map.ts";
import { listSharedPorts } from "../../spec/network/port-claims.ts";
import { containersOf } from "../../spec/pod.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import { boundPorts } from "../admission/resource-uses.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { hasFinished } from "../finished-work.ts";
import { findRouteConflict } from "../network/route-conflict.ts";
import { checkQuotas, maxTaskCount } from "../quota.ts";
import { replicaStorage } from "../volumes/storage-mounts.ts";
import { withoutAddresses } from "./recorded-settings.ts";

type Services = ClusterState["services"];

type Deploy = {
  readonly specs: readonly ServiceSpec[];
  readonly orphans: readonly Service[];
  readonly nowMs: number;
};

/** Adds the orphans of a deploy, marked for removal, to the services that it leaves otherwise. */
export function keepOrphans(before: ClusterState, after: Services, deploy: Deploy): Services {
  const { specs, orphans, nowMs } = deploy;
  if (orphans.length === 0) return after;
  const add = (choose: (orphan: Service) => ServiceSpec) => {
    const services = editMap(after);
    for (const orphan of orphans) {
      const spec = { ...choose(orphan), awaitsRemoval: true } as const;
      const marked = { ...orphan, spec, version: before.index, updatedAtMs: nowMs };
      services.set(serviceKeyOf(spec), marked);
    }
    return services.finish();
  };
  const running = add(({ spec }) => spec);
  const exceedsQuota = checkQuotas(before, running) !== undefined;
  const needsRoom = specs.some((spec) => reservesMore(before, spec));
  return add((orphan) => {
    const { spec } = orphan;
    const holdsAddress = holdsTakenAddress(after, orphan);
    // It has nothing to stop, and would run again if it returned from a stop.
    if (hasFinished(before, orphan)) return holdsAddress ? withoutAddresses(spec) : spec;
    const mustMakeWay =
      holdsAddress ||
      exceedsQuota ||
      (needsRoom && listReservations(before, spec).some((amount) => amount > 0)) ||
      hasSuccessor(before, spec, specs);
    return mustMakeWay ? toRetiredSpec(spec) : spec;
  });
}

/** Without replicas it counts for no quota, and no `start` can run it beside its successor. */
function toRetiredSpec({ autoscale: _scaling, schedule: _times, ...spec }: ServiceSpec) {
  const mode = { kind: "replicated", replicas: 0 } as const;
  return withoutAddresses({ ...spec, mode, isStopped: true });
}

function holdsTakenAddress(others: Services, orphan: Service): boolean {
  const { ports, ingress } = orphan.spec;
  if (ports.length + ingress.length === 0) return false;
  const key = serviceKeyOf(orphan.spec);
  return findRouteConflict(withEntry(others, key, orphan), new Set([key])) !== undefined;
}

/** Only the scheduler knows whether both would fit, and a release that does not would never end. */
function reservesMore(state: ClusterState, spec: ServiceSpec): boolean {
  const deployed = state.services.get(serviceKeyOf(spec))?.spec;
  const reserved = deployed && !deployed.isStopped ? listReservations(state, deployed) : [];
  return listReservations(state, spec).some((amount, kind) => amount > (reserved[kind] ?? 0));
}

/** The CPU, memory and generic resources that all tasks of a service reserve. */
function listReservations({ nodes }: ClusterState, spec: ServiceSpec): readonly number[] {
  const tasks = maxTaskCount(spec, nodes.size);
  let [cpu, memory, generic] = [0, 0, 0];
  for (const { template } of containersOf(spec.template)) {
    cpu += tasks * (template.reservations.cpuMillis ?? 0);
    memory += tasks * (template.reservations.memoryBytes ?? 0);
    generic += tasks * (template.genericResources?.length ?? 0);
  }
  return [cpu, memory, generic];
}

/** Whether one of `written` starts to use a name, a host port or the storage of `removed`. */
export function hasSuccessor(
  state: ClusterState,
  removed: ServiceSpec | undefined,
  written: readonly ServiceSpec[],
): boolean {
  if (removed === undefined) return false;
  return written.some((spec) => {
    const contested = listContested(state, removed, spec);
    if (contested.size === 0) return false;
    const deployed = state.services.get(serviceKeyOf(spec))?.spec;
    if (deployed === undefined || deployed.isStopped) return true;
    return !contested.isSubsetOf(listContested(state, removed, deployed));
  });
}

/** What two services both use: host ports, written storage, DNS names and static addresses. */
export function listContested(
  state: ClusterState,
  first: ServiceSpec,
  second: ServiceSpec,
): ReadonlySet<string> {
  const ports = listHostPorts(first)
    .flatMap((port) => listHostPorts(second).flatMap((other) => listSharedPorts(port, other)))
    .map(({ published, protocol }) => `port ${published}/${protocol}`);
  const storage = listWrittenStorage(state, first).intersection(listWrittenStorage(state, second));
  const names = listNames(first).intersection(listNames(second));
  return new Set([...ports, ...storage, ...names]);
}

function listHostPorts(spec: ServiceSpec) {
  return boundPorts(spec).filter(({ mode }) => mode === "host");
}

export function listWrittenStorage(state: ClusterState, spec: ServiceSpec): ReadonlySet<string> {
  const mounts = replicaStorage(state, spec, spec.template, 1);
  return new Set(mounts.filter(({ isWritten }) => isWritten).map(({ name }) => name));
}

function listNames({ name, network = {}, template }: ServiceSpec): ReadonlySet<string> {
  const { aliases = [], attachments = [] } = network;
  const onNetworks = attachments.flatMap((each) => [...(each.aliases ?? []), each.address]);
  // Such a container may listen on any port of its host. A pod declares its ports.
  const onHost =
    template.networkMode === "host" && !template.sandbox ? ["on the host's network"] : [];
  const names = [name, ...aliases, ...onNetworks, ...onHost].filter((each) => each !== undefined);
  return new Set(names.map((each) => `name ${each}`));
}
