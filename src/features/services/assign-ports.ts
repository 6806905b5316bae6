// Validates the published ports of submitted services and assigns the dynamic ones.

import { ApiError, rejectionError } from "../../api/contract/problem.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import {
  coversPort,
  formatPortSpec,
  type PortSpec,
  type ServiceSpec,
  validatePort,
} from "../../model/spec/index.ts";
import { checkReservedPorts, listSshPorts } from "../../model/state/admission/reserved-ports.ts";
import {
  allocatePorts,
  checkPortsAllocated,
  compareText,
  serviceKeyOf,
  splitAddress,
} from "../../model/state/index.ts";

/** Whether a process on this host is using the port. */
export type IsPortTaken = (port: PortSpec) => Promise<boolean>;

/** After this many rounds of occupied ports, the last choice is accepted as it is. */
const maxRounds = 200;

/**
 * Returns the specs with their ports assigned. The state machine reassigns a port that another
 * service took first, but it cannot see ports that other processes use.
 * @throws ApiError `invalid`, `port_taken`
 */
export async function withAssignedPorts(
  submitted: readonly ServiceSpec[],
  facts: ClusterFacts,
  isTaken: IsPortTaken,
  /** Services that are about to be removed, whose ports are available. */
  removed: readonly ServiceSpec[] = [],
): Promise<readonly ServiceSpec[]> {
  const reserved = listReservedPorts(facts);
  for (const spec of submitted) checkPorts(spec, reserved);
  const avoided = new Set(reserved.map(({ number }) => number));
  for (const { published } of listSshPorts(facts)) avoided.add(published);
  const currentPorts = [...submitted, ...removed].flatMap(
    (spec) => facts.state.services.get(serviceKeyOf(spec))?.spec.ports ?? [],
  );
  const services = new Map(facts.state.services);
  for (const spec of removed) services.delete(serviceKeyOf(spec));
  const isNew = ({ among, published }: PortSpec) =>
    among !== undefined &&
    published !== undefined &&
    !currentPorts.some((port) => coversPort(port, published));
  for (let round = 0; ; round += 1) {
    const specs = allocatePorts(submitted, { ...facts.state, services }, avoided);
    const before = avoided.size;
    for (const port of specs.flatMap(({ ports }) => ports).filter(isNew)) {
      if (await isTaken(port)) avoided.add(port.published ?? 0);
    }
    if (avoided.size > before && round < maxRounds) continue;
    const refusal = checkPortsAllocated(specs);
    if (refusal !== undefined) throw new ApiError("port_taken", refusal);
    const portRefusal = checkReservedPorts({ kind: "put_services", specs, nowMs: 0 }, facts);
    if (portRefusal !== undefined) throw rejectionError(portRefusal);
    return specs;
  }
}

type ReservedPort = { readonly number: number; readonly node: string; readonly isHttp: boolean };

/**
 * Lists Skein's own ports on all nodes. They may differ, and a published port must work on every
 * node.
 */
function listReservedPorts({ state, observations }: ClusterFacts): readonly ReservedPort[] {
  return [...state.nodes.values()]
    .sort((a, b) => compareText(a.name, b.name))
    .flatMap(({ id, name: node, address }) => [
      { node, number: observations.reports.get(id)?.httpPort ?? 0, isHttp: true },
      { node, number: splitAddress(address)?.port ?? 0, isHttp: false },
    ]);
}

function checkPorts(spec: ServiceSpec, reserved: readonly ReservedPort[]): void {
  for (const port of [...spec.ports, ...spec.template.hostPorts]) {
    const fault = validatePort(port);
    if (fault !== undefined)
      throw new ApiError(
        "invalid",
        `Port ${formatPortSpec(port)} of service ${serviceKeyOf(spec)}: ${fault}. Correct it, and deploy again.`,
      );
  }
  for (const port of spec.ports.filter(({ protocol, among }) => protocol === "tcp" && !among)) {
    // A service can share the HTTP port, but not as part of a range, whose traffic is not parsed.
    const conflict = reserved.find(
      ({ number, isHttp }) => coversPort(port, number) && (!isHttp || port.count),
    );
    if (conflict === undefined) continue;
    const reason = conflict.isHttp
      ? `${conflict.node} serves HTTP ingress there. Publish it separately from its range.`
      : `it is the cluster port of ${conflict.node}. Publish another port.`;
    const summary = `Service ${serviceKeyOf(spec)} cannot be published on port ${conflict.number}`;
    throw new ApiError("port_taken", `${summary}: ${reason}`);
  }
}
