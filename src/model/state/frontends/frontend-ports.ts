// Allocates the published ports of frontends, which share the nodes' ports with services.

import { hash32 } from "../../../lib/text-hash.ts";
import { PortClaims } from "../../spec/index.ts";
import { parsePort } from "../admission/overlap.ts";
import { isPortAssigned } from "../admission/port-owners.ts";
import { boundPorts } from "../admission/resource-uses.ts";
import type { ClusterState } from "../cluster-state.ts";
import { splitAddress } from "../node-routes.ts";
import { describeObject, type ObjectName, objectKey } from "../objects/stored-object.ts";
import { publishedByFrontends } from "./frontend.ts";
import type { FrontendPort } from "./frontend-record.ts";

export const nodePortRange = { first: 30_000, last: 32_767 } as const;

type Protocol = FrontendPort["protocol"];

/** `description` is for messages. The cluster's own ports have no namespace. */
export type PortHolder = { readonly description: string; readonly namespace: string | null };

type FindPortHolder = (published: number, protocol: Protocol) => PortHolder | undefined;

const reservationText = "a reservation (see: skein owner ls)";
/** A port that an admin assigns is exempt from a reserved range around it. */
const hostReservation: PortHolder = { description: reservationText, namespace: null };

/** Returns a lookup of what keeps a frontend from publishing a port. */
export function createPortLookup(state: ClusterState, self: ObjectName): FindPortHolder {
  let claims: PortClaims<PortHolder | undefined> | undefined;
  return (published, protocol) => {
    claims ??= collectClaims(state, self);
    const holders = claims.findConflicts({ published, protocol });
    if (holders.includes(undefined)) return undefined;
    const isAssigned = isPortAssigned(state, self.namespace, { published, protocol });
    return holders.find((holder) => !(isAssigned && holder === hostReservation));
  };
}

/** The frontend's own ports have no holder: it keeps them, whatever else has claimed them since. */
function collectClaims(state: ClusterState, self: ObjectName) {
  const claims = new PortClaims<PortHolder | undefined>();
  for (const { frontend, port } of publishedByFrontends(state)) {
    const holder = { description: describeObject(frontend), namespace: frontend.namespace };
    claims.add(port, objectKey(frontend) === objectKey(self) ? undefined : holder);
  }
  for (const [key, { spec }] of state.services) {
    for (const port of boundPorts(spec))
      claims.add(port, { description: `service ${key}`, namespace: spec.namespace });
  }
  for (const published of new Set(
    state.nodes.values().map(({ address }) => splitAddress(address)?.port),
  ))
    claims.add(
      { published, protocol: "tcp" },
      { description: "the cluster itself", namespace: null },
    );
  // A namespace that is down finds its ports free when it returns.
  for (const { kind, name, namespace } of state.owners?.values() ?? []) {
    const port = kind === "port" && namespace !== self.namespace && parsePort(name);
    if (port)
      claims.add(
        port,
        namespace === null ? hostReservation : { description: reservationText, namespace },
      );
  }
  return claims;
}

/** Chooses the missing node ports. One stays 0 if the range is exhausted. */
export function allocateNodePorts(
  ports: readonly FrontendPort[],
  seed: string,
  findHolder: FindPortHolder,
): readonly FrontendPort[] {
  const own = new Set(ports.flatMap(({ port, nodePort }) => [port, nodePort]));
  const free = listNodePorts(seed).filter(
    (each) => !own.has(each) && !findHolder(each, "tcp") && !findHolder(each, "udp"),
  );
  // TCP and UDP on one port, as for DNS, share their node port.
  const chosen = new Map<number, number>();
  return ports.map((each) =>
    each.nodePort === 0
      ? { ...each, nodePort: chosen.getOrInsertComputed(each.port, () => free.next().value ?? 0) }
      : each,
  );
}

/** Starts anywhere, since manifests that fix their node ports favour the start of the range. */
function* listNodePorts(seed: string): Generator<number, undefined> {
  const size = nodePortRange.last - nodePortRange.first + 1;
  const start = hash32(seed);
  for (let i = 0; i < size; i += 1) yield nodePortRange.first + ((start + i) % size);
}

/** Publishes each port that asks for it and is free. */
export function grantPublications(
  ports: readonly FrontendPort[],
  findHolder: FindPortHolder,
): FrontendPort[] {
  return ports.map((each) => {
    const { port, protocol, publication } = each;
    if (publication === undefined) return each;
    const isTaken =
      findHolder(port, protocol) ||
      ports.some((other) => other.nodePort === port && other.port !== port);
    return { ...each, publication: isTaken ? "requested" : "granted" };
  });
}
