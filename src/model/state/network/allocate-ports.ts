import { formatPortSpec, PortClaims, type PortSpec, type ServiceSpec } from "../../spec/index.ts";
import { parsePort } from "../admission/overlap.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { publishedByFrontends } from "../frontends/frontend.ts";

/**
 * Allocates a published port for each port spec that gives a range. It prefers the current port,
 * then the proposed one, then the lowest free one that is not in `avoided`. If the range is
 * exhausted, the port stays unset.
 */
export function allocatePorts(
  specs: readonly ServiceSpec[],
  state: Pick<ClusterState, "services" | "owners" | "objects">,
  avoided: ReadonlySet<number> = new Set(),
): readonly ServiceSpec[] {
  const dynamic = specs.flatMap((spec) =>
    spec.ports.flatMap((port) => (port.among ? { spec, port } : [])),
  );
  if (dynamic.length === 0) return specs;
  const { services, owners } = state;
  const claims = fixedPorts(specs, services);
  for (const { port } of publishedByFrontends(state)) claims.add(port, true);
  const chosen = new Map<PortSpec, number>();
  const choose = (port: PortSpec, candidates: Iterable<number | undefined>) => {
    for (const published of candidates) {
      if (chosen.has(port)) return;
      if (published === undefined || !isInPortRange(port, published)) continue;
      if (claims.findConflicts({ ...port, published }).length > 0) continue;
      claims.add({ ...port, published }, true);
      chosen.set(port, published);
    }
  };
  // Existing allocations are kept before any new port is chosen.
  for (const { spec, port } of dynamic)
    choose(port, currentPorts(port, services.get(serviceKeyOf(spec))?.spec));
  // A namespace that is down finds its ports free when it returns.
  for (const { kind, name, namespace } of owners?.values() ?? []) {
    const port = kind === "port" && parsePort(name);
    if (port && !specs.some((spec) => spec.namespace === namespace)) claims.add(port, true);
  }
  for (const { port } of dynamic)
    choose(
      port,
      [port.published].filter((each = 0) => !avoided.has(each)),
    );
  for (const { port } of dynamic) choose(port, candidatePorts(port, avoided));
  const resolve = (port: PortSpec): PortSpec => {
    if (port.among === undefined) return port;
    const { published: _proposed, ...requested } = port;
    return chosen.has(port) ? { ...requested, published: chosen.get(port) } : requested;
  };
  return specs.map((spec) => ({ ...spec, ports: spec.ports.map(resolve) }));
}

/** Returns an error message for the first port that {@link allocatePorts} left unset. */
export function checkPortsAllocated(specs: readonly ServiceSpec[]): string | undefined {
  for (const spec of specs) {
    const port = spec.ports.find(({ among, published }) => among && published === undefined);
    if (port !== undefined)
      return `Service ${serviceKeyOf(spec)} has no free port for ${formatPortSpec(port)}. Widen the range, or see which services use it: skein ls`;
  }
  return undefined;
}

/** Collects the ports that are not up for allocation, including those in mode `host`. */
function fixedPorts(specs: readonly ServiceSpec[], services: ClusterState["services"]) {
  const claims = new PortClaims<true>();
  const submitted = new Set(specs.map(serviceKeyOf));
  const portsOf = ({ ports, template }: ServiceSpec) => [...ports, ...template.hostPorts];
  const others = [...services].flatMap(([key, { spec }]) =>
    submitted.has(key) ? [] : portsOf(spec),
  );
  const own = specs.flatMap(portsOf).filter(({ among }) => among === undefined);
  for (const port of [...others, ...own]) claims.add(port, true);
  return claims;
}

/** The ports that the service currently publishes for this target, same address first. */
function currentPorts({ target, protocol, address }: PortSpec, before: ServiceSpec | undefined) {
  return (before?.ports ?? [])
    .filter((port) => port.target === target && port.protocol === protocol)
    .sort((a, b) => Number(b.address === address) - Number(a.address === address))
    .map(({ published }) => published);
}

function isInPortRange({ among }: PortSpec, number: number): boolean {
  return among !== undefined && among.first <= number && number <= among.last;
}

function* candidatePorts(port: PortSpec, avoided: ReadonlySet<number>): Iterable<number> {
  for (let number = port.among?.first ?? 0; isInPortRange(port, number); number += 1) {
    if (!avoided.has(number)) yield number;
  }
}
