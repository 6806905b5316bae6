import type { ClusterState, Observations, Service } from "../../model/state/index.ts";
import { isClosed } from "../../model/state/network/private-ports.ts";
import { listPortsLeadingTo } from "../../model/state/network/published-ports.ts";
import type { ServiceView } from "../contract/index.ts";

/** Lists the fixed ports that lead to a service, and that are not open to everyone. */
export function listPrivatePorts(
  { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
  service: Service,
): NonNullable<ServiceView["privatePorts"]> {
  const ports: NonNullable<ServiceView["privatePorts"]> = [];
  for (const exposed of listPortsLeadingTo(state, service)) {
    const { protocol, published } = exposed.port;
    if (published === undefined || exposed.limit === undefined) continue;
    ports.push({ protocol, published, isClosed: isClosed(exposed, observations.reports.values()) });
  }
  return ports;
}
