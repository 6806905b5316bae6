// Says who regains access by a rollback, before a user starts one or after a release has gone back.

import { serviceKey } from "../../lib/index.ts";
import { diffMaps, editMap } from "../../lib/persistent-map.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { hostRouteName } from "../../model/spec/network/ingress-patterns.ts";
import { applySpec } from "../../model/state/fsm/apply-services.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { exposureOf } from "../../model/state/network/exposure.ts";
import type { Release } from "../../model/state/releases/release-record.ts";
import {
  describeGainedAccess,
  describeGains,
  listNewNetworks,
  listNewUsers,
} from "./review/gained-access.ts";
import { createRouteFinder } from "./review/opened-routes.ts";

/** Undefined if nobody gains access when the services get these specs. */
export function describeRegainedAccess(before: ClusterState, specs: readonly ServiceSpec[]) {
  return describe(before, withSpecs(before, specs));
}

/** Who has access again after a release that has just gone back by itself. */
export function describeAccessAfterFailure(
  after: ClusterState,
  namespace: string,
  { members }: Release,
) {
  const abandoned = members.flatMap(({ name, settings }) => {
    const template = after.services.get(serviceKey(namespace, name))?.spec.template;
    return settings && template ? { ...settings, template } : [];
  });
  return describe(withSpecs(after, abandoned), after);
}

function describe(before: ClusterState, after: ClusterState): string[] | undefined {
  const sentences = [
    ...describeGainedAccess({ before, after }),
    ...describeReturnedRoutes(before, after),
  ];
  return sentences.length > 0 ? sentences : undefined;
}

/** Removing a restricted route keeps its clients out too, unless another of their routes stays. */
function describeReturnedRoutes(before: ClusterState, after: ClusterState): readonly string[] {
  const keys = diffMaps(before.services, after.services).map(({ key }) => key);
  const earlier = keys.flatMap((key) => exposureOf(before, key).routes);
  const users = earlier.flatMap(({ options }) => options?.users ?? []);
  const networks = earlier.flatMap(({ options }) => options?.allow ?? []);
  const findRoute = createRouteFinder(before);
  const returned = keys
    .flatMap((key) => exposureOf(after, key).routes)
    .filter((route) => findRoute(route) === undefined);
  return describeGains(
    returned.map(({ options = {}, ...route }) => ({
      subject: hostRouteName(route),
      clients: [
        ...listNewNetworks(networks, options.allow),
        ...listNewUsers(users, options.users ?? []),
      ],
    })),
  );
}

function withSpecs(state: ClusterState, specs: readonly ServiceSpec[]): ClusterState {
  const services = editMap(state.services);
  for (const spec of specs) {
    const key = serviceKeyOf(spec);
    services.set(key, applySpec(services.get(key), spec, { state, nowMs: 0 }));
  }
  return { ...state, services: services.finish() };
}
