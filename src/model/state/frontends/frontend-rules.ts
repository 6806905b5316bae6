// The state machine's rules for frontends: allocating their addresses and ports.

import { filterIndex } from "../../../lib/map-index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import { checkOwnedCount } from "../admission/policies.ts";
import { type ApplyResult, accepted, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { allocateAddress, isAddressFree } from "../fsm/apply-addresses.ts";
import { withObject, withoutObject } from "../objects/edit-objects.ts";
import type { RecordRules } from "../objects/record-rules.ts";
import { describeObject, findObject, hasRecord, recordsOf } from "../objects/stored-object.ts";
import { sameValue } from "../same-value.ts";
import { compareFrontends, type Frontend } from "./frontend.ts";
import { allocateNodePorts, createPortLookup, grantPublications } from "./frontend-ports.ts";
import type { FrontendRecord } from "./frontend-record.ts";

export const frontendRules: RecordRules<"frontend"> = {
  // Its name and pods are in its own namespace, and no token gets another namespace's port.
  admit(tenant, object, record) {
    const previous = findObject(tenant.state, object);
    const held = hasRecord(previous, "frontend") ? countRequestedPorts(previous.record) : 0;
    const added = Array.from({ length: countRequestedPorts(record) - held }, () => object);
    return checkOwnedCount(tenant, added, [object.namespace]);
  },
  onPut: (state, frontend, previous) =>
    putFrontend(
      previous ? withObject(state, previous) : withoutObject(state, frontend),
      frontend,
      previous,
    ),
};

function countRequestedPorts({ ports }: FrontendRecord): number {
  return ports
    .flatMap(({ nodePort, publication }) => [nodePort, publication])
    .filter((each) => each !== undefined).length;
}

/** `state` does not hold the new record yet, whose addresses and ports are only requests. */
function putFrontend(state: ClusterState, frontend: Frontend, previous?: Frontend): ApplyResult {
  const { record } = frontend;
  const name = describeObject(frontend);
  const findHolder = createPortLookup(state, frontend);
  const ports = grantPublications(
    allocateNodePorts(record.ports, frontend.uid, findHolder),
    findHolder,
  );
  for (const { nodePort, protocol } of ports) {
    if (nodePort === 0)
      return rejected(
        state,
        "port_taken",
        `No node port is free for ${name}. Delete unused Services.`,
      );
    if (nodePort && findHolder(nodePort, protocol))
      return rejected(
        state,
        "port_taken",
        `${name} cannot have the node port ${nodePort}/${protocol}: it is taken. Choose another, or omit it.`,
      );
  }
  const current = previous?.record.address;
  const { address = current } = record;
  if (address !== undefined && address !== current && !isAddressFree(state, address))
    return rejected(
      state,
      "conflict",
      `${name} cannot have the address ${address}: it is taken or out of range. Choose another, or omit it.`,
    );
  const allocated = address === undefined ? allocateAddress(state) : { state, address };
  if (allocated === undefined)
    return rejected(
      state,
      "quota_exceeded",
      `The cluster's address range has no free address for ${name}. Remove unused services.`,
    );
  return accepted(
    withObject(allocated.state, {
      ...frontend,
      record: { ...record, ports, address: allocated.address },
    }),
  );
}

const waitingFrontends = filterIndex(({ record }: Frontend) =>
  record.ports.some(({ publication }) => publication === "requested"),
);

/** Runs after every command. A released port goes to the oldest frontend that waits for it. */
export function reconcilePublications(before: ClusterState, applied: ApplyResult): ApplyResult {
  let { state } = applied;
  const waiting = waitingFrontends(recordsOf(state, "frontend"));
  if (waiting.size === 0 || applied.outcome.kind === "rejected") return applied;
  const isSame =
    (["services", "owners", "nodes"] as const).every((field) => state[field] === before[field]) &&
    // Not by identity: that of an index depends on what this node has cached.
    diffMaps(recordsOf(before, "frontend"), recordsOf(state, "frontend")).length === 0;
  if (isSame) return applied;
  for (const frontend of [...waiting.values()].sort(compareFrontends)) {
    const { record } = frontend;
    const ports = grantPublications(record.ports, createPortLookup(state, frontend));
    if (!sameValue(ports, record.ports))
      state = withObject(state, { ...frontend, record: { ...record, ports } });
  }
  return { ...applied, state };
}
