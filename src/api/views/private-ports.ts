import { listCandidateFrontends } from "../../model/state/frontends/select-pods.ts";
import {
  type ClusterState,
  type Observations,
  type Service,
  serviceKeyOf,
} from "../../model/state/index.ts";
import {
  isClosed,
  listLimitedFrontendPorts,
  listLimitedPorts,
} from "../../model/state/network/private-ports.ts";
import type { ServiceView } from "../contract/index.ts";

/** Lists the fixed ports that lead to a service, and that are not open to everyone. */
export function listPrivatePorts(
  { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
  service: Service,
): NonNullable<ServiceView["privatePorts"]> {
  const ofFrontends = listCandidateFrontends(state, serviceKeyOf(service.spec)).flatMap(
    (frontend) => listLimitedFrontendPorts(state, frontend),
  );
  const ports: NonNullable<ServiceView["privatePorts"]> = [];
  for (const limited of [...listLimitedPorts(state, service), ...ofFrontends]) {
    const { protocol, published } = limited.port;
    if (published === undefined) continue;
    ports.push({ protocol, published, isClosed: isClosed(limited, observations.reports.values()) });
  }
  return ports;
}
