// Finds the published ports that a change opens to everyone by taking away a restricted route.

import type { ClusterState, Service } from "../cluster-state.ts";
import type { Frontend } from "../frontends/frontend.ts";
import { listCandidateFrontends } from "../frontends/select-pods.ts";
import { findObject } from "../objects/stored-object.ts";
import { listServicesWithChangedRoutes } from "../routes/changed-routes.ts";
import { type LimitedPort, listLimitedFrontendPorts, listLimitedPorts } from "./private-ports.ts";

export type OpenedPort = Pick<LimitedPort, "port"> & {
  /** The route or placeholder that kept it private. */
  readonly route: string;
  readonly service: Service;
  /** Absent if the service publishes the port itself. */
  readonly frontend?: Frontend;
};

/** Omits a port that is new, or that now says who its clients are. */
export function listOpenedPorts(before: ClusterState, after: ClusterState): readonly OpenedPort[] {
  return [...new Set(listServicesWithChangedRoutes(before, after))].flatMap((key) => {
    const [old, service] = [before.services.get(key), after.services.get(key)];
    if (old === undefined || service === undefined) return [];
    const published = listLimitedPorts(before, old).map(({ port }) => port.target);
    const withOldRules = { ...service, spec: { ...service.spec, ingress: old.spec.ingress } };
    const own = listLost(
      listLimitedPorts(before, withOldRules).filter(({ port }) => published.includes(port.target)),
      listLimitedPorts(after, service),
    );
    const ofFrontends = listCandidateFrontends(after, key)
      .filter((frontend) => findObject(before, frontend) !== undefined)
      .flatMap((frontend) =>
        listLost(
          listLimitedFrontendPorts(before, frontend),
          listLimitedFrontendPorts(after, frontend),
        ).map((each) => ({ ...each, frontend })),
      );
    return [...own, ...ofFrontends].map((each) => ({ ...each, service }));
  });
}

function listLost(before: readonly LimitedPort[], after: readonly LimitedPort[]) {
  const kept = new Set(after.map(({ port }) => `${port.target}/${port.protocol}`));
  return before.flatMap(({ port, limit }) =>
    limit.kind === "route" && !kept.has(`${port.target}/${port.protocol}`)
      ? { port, route: limit.route }
      : [],
  );
}
