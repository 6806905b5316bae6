import type { ServiceView, StatusView } from "../../api/contract/index.ts";
import { endpointText, isLoopback, portsText } from "../../model/spec/network/port-address.ts";
import type { PortSpec } from "../../model/spec/service-spec.ts";

type Served = Pick<ServiceView, "name" | "endpoints" | "spec">;
type Machines = Pick<StatusView, "closedPorts" | "portAddresses">;
type ClosedPort = StatusView["closedPorts"][number];
type Run = PortSpec & { readonly published: number; count: number };

/** Formats where services are reachable: one line per port, port range and host name. */
export function describeAddresses(services: readonly Served[], machines: Machines): string {
  const without = (words: string, isMeant: (closed: ClosedPort) => boolean) => {
    const nodes = new Set(machines.closedPorts.filter(isMeant).map(({ node }) => node));
    return nodes.size === 0 ? "" : `${words} ${[...nodes].join(", ")}`;
  };
  const lines = services.flatMap((service) =>
    [
      ...runsOf(service.spec.ports).map(
        (run) => describeRun(run, machines) + without(" except", (closed) => isIn(run, closed)),
      ),
      ...runsOf(service.spec.template.hostPorts).map((run) => describeRun(run, machines)),
      // Each node serves all host names on one port, which may differ between nodes.
      ...urlsOf(service).map((url) => url + without(", except through", ({ isHttp }) => isHttp)),
    ].map((line) => `${service.name}: ${line}\n`),
  );
  return lines.join("");
}

/** Warns about ports on which the services are unreachable, such as one used by another program. */
export function portWarnings(services: readonly Served[], machines: Machines): readonly string[] {
  const runs = services.flatMap(({ spec }) => runsOf(spec.ports));
  const hasHosts = services.flatMap(urlsOf).length > 0;
  const closed = machines.closedPorts
    .filter(
      (port) => ((port.isHttp || port.isHttps) && hasHosts) || runs.some((run) => isIn(run, port)),
    )
    .map(({ node, message }) => `${node}: ${message}`);
  const absent = runs
    .filter(({ address = "" }) => machines.portAddresses?.[address]?.length === 0)
    .map(({ address }) => `no node has the address ${address}; its ports open once a node has it.`);
  return [...closed, ...new Set(absent)];
}

/** Formats endpoints with ranges collapsed. URLs beyond `urlsMax` are only counted. */
export function shortEndpoints(
  service: Served,
  { urlsMax = Number.POSITIVE_INFINITY } = {},
): readonly string[] {
  const urls = urlsOf(service);
  const rest = urls.length > urlsMax ? [`+${urls.length - urlsMax} more`] : [];
  return [...runsOf(service.spec.ports).map(endpointText), ...urls.slice(0, urlsMax), ...rest];
}

function describeRun(run: Run, { portAddresses }: Machines): string {
  const { protocol, published, count, among, address } = run;
  const kind = `${protocol === "udp" ? "UDP " : ""}${count === 1 ? "port" : "ports"}`;
  const choice = among === undefined ? "" : ` (out of ${among.first}-${among.last})`;
  const what = `${kind} ${portsText(published, count)}${choice}`;
  if (run.mode === "host")
    return `${what}${address ? ` on ${address}` : ""} of the nodes that run it`;
  if (address === undefined) return `${what} of every node`;
  const holders = portAddresses?.[address]?.join(", ") || "the nodes that have it";
  const isEverywhere = isLoopback(address) && portAddresses?.[address]?.length !== 0;
  return `${what} on ${address} of ${isEverywhere ? "every node" : holders}`;
}

function urlsOf({ endpoints }: Served): readonly string[] {
  return endpoints.filter((endpoint) => endpoint.includes("://"));
}

/** Merges ports into ranges where both published and target ports are consecutive. */
function runsOf(ports: readonly PortSpec[]): readonly Run[] {
  const runs: Run[] = [];
  const latest = new Map<string, Run>();
  for (const { published, count = 1, ...port } of ports) {
    if (published === undefined) continue;
    const kind = [
      port.address,
      port.protocol,
      published - port.target,
      port.among && published,
    ].join();
    const before = latest.get(kind);
    if (before !== undefined && before.published + before.count === published) {
      before.count += count;
      continue;
    }
    const run = { ...port, published, count };
    latest.set(kind, run);
    runs.push(run);
  }
  return runs;
}

function isIn(run: Run, { port, protocol, address, isHttp, isHttps }: ClosedPort): boolean {
  // The range itself is what blocks HTTPS ingress on that port.
  if (isHttps && run.count > 1) return false;
  const isThere = (protocol ?? "tcp") === run.protocol && (address === run.address || isHttp);
  return isThere && run.published <= port && port < run.published + run.count;
}
