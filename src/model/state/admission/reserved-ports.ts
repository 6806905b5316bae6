// Refuses changes that newly publish an SSH port or a reserved port, whoever submits them.

import type { ServiceSpec } from "../../spec/index.ts";
import { containsPort, listSharedPorts, type PortClaim } from "../../spec/network/port-claims.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import type { FrontendRecord } from "../frontends/frontend-record.ts";
import { rollBackService } from "../fsm/apply-rollback.ts";
import { withoutServices } from "../fsm/apply-services.ts";
import type { Command, Outcome } from "../fsm/command.ts";
import { allocatePorts } from "../network/allocate-ports.ts";
import { describeObject, recordsOf } from "../objects/stored-object.ts";
import type { Observations } from "../observations.ts";
import { specsOf } from "./owners.ts";
import {
  formatPortRefusal,
  listOwnedPorts,
  listReservations,
  type PortRequest,
  reservedByAdmin,
} from "./port-owners.ts";
import { boundPorts } from "./resource-uses.ts";

export const defaultSshPort = 22;

/** The state machine has no observations, and so knows only the default SSH port. */
type Facts = { readonly state: ClusterState; readonly observations?: Observations };

type ReservedPort = PortClaim & { readonly published: number; readonly purpose: string };

export function checkReservedPorts(
  command: Command,
  facts: Facts,
): Extract<Outcome, { readonly kind: "rejected" }> | undefined {
  const { state } = facts;
  const requests = listPortRequests(state, command);
  if (requests.length === 0) return undefined;
  const reservations = listReservations(state).map((port) => ({
    ...port,
    purpose: reservedByAdmin,
  }));
  for (const reserved of [...listSshPorts(facts), ...reservations]) {
    for (const { subject, namespace, port } of requests) {
      const shared = listSharedPorts(port, reserved);
      if (shared.length === 0) continue;
      const held = listHeldPorts(state, namespace);
      const refused = shared.find((single) => !held.some((own) => containsPort(own, single)));
      if (refused === undefined) continue;
      return {
        kind: "rejected",
        code: "port_taken",
        reason: "port_reserved",
        message: formatPortRefusal({ subject, namespace, port: refused }, reserved.purpose),
      };
    }
  }
  return undefined;
}

/** The default SSH port, and each other one with the first node that reports it. */
export function listSshPorts({ state, observations }: Facts): readonly ReservedPort[] {
  const purposes = new Map([[defaultSshPort, "it is reserved for SSH on every node"]]);
  for (const { id, name } of state.nodes.values()) {
    for (const port of observations?.reports.get(id)?.sshPorts ?? [])
      purposes.getOrInsert(port, `it is the SSH port of ${name}`);
  }
  return [...purposes].map(([published, purpose]) => ({ published, protocol: "tcp", purpose }));
}

/** The host ports that the services and frontends of a command ask for, new or not. */
export function listPortRequests(state: ClusterState, command: Command): readonly PortRequest[] {
  switch (command.kind) {
    case "put_services": {
      const remaining = command.remove ? withoutServices(state, command.remove) : state;
      return allocatePorts(command.specs, remaining).flatMap(listServiceRequests);
    }
    case "roll_back_service": {
      const restored = rollBackService(state, command).state.services.get(command.service);
      return restored ? listServiceRequests(restored.spec) : [];
    }
    case "put_object": {
      const { object, record, spec } = command;
      const ports = [
        ...(spec ? boundPorts(spec) : []),
        ...(record?.type === "frontend" ? listFrontendRequests(record) : []),
      ];
      return ports.map((port) => ({
        subject: describeObject(object),
        namespace: object.namespace,
        port,
      }));
    }
    default:
      return [];
  }
}

function listServiceRequests(spec: ServiceSpec): readonly PortRequest[] {
  const subject = `Service ${serviceKeyOf(spec)}`;
  return boundPorts(spec).map((port) => ({ subject, namespace: spec.namespace, port }));
}

/** Includes a port that the frontend still waits for. A node port that is not chosen yet is 0. */
function listFrontendRequests({ ports }: FrontendRecord): readonly PortClaim[] {
  return ports.flatMap(({ protocol, port, nodePort, publication }) => [
    ...(nodePort === undefined ? [] : [{ protocol, published: nodePort }]),
    ...(publication === undefined ? [] : [{ protocol, published: port }]),
  ]);
}

/** A namespace keeps what it owns or already asks for. Its nodes still leave SSH its port. */
function listHeldPorts(state: ClusterState, namespace: string): readonly PortClaim[] {
  const specs = specsOf(state).filter((spec) => spec.namespace === namespace);
  const frontends = [...recordsOf(state, "frontend", namespace).values()];
  return [
    ...listOwnedPorts(state, namespace),
    ...specs.flatMap(boundPorts),
    ...frontends.flatMap(({ record }) => listFrontendRequests(record)),
  ];
}
