// The pass of `apply` that keeps a port private when the restricted route that it bypassed no longer
// leads there. That has many causes, such as a deleted object, other labels or a rollback, and some
// take effect long after the request. So the pass compares states, whatever the command.

import type { ServiceKey } from "../../../lib/index.ts";
import { diffMaps, type MapChange, withEntry } from "../../../lib/persistent-map.ts";
import type { ApplyResult } from "../apply-result.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { findFrontend, frontendKey } from "../frontends/frontend.ts";
import { listFrontendFormerRoutes, listServiceFormerRoutes } from "../network/former-routes.ts";
import { withSameVersion } from "../objects/edit-objects.ts";
import type { RecordType } from "../objects/records.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { activeRules, backendKeyOf } from "../routes/active-rules.ts";
import { listBackends, listFrontendKeys } from "../routes/backends.ts";
import { sameValue } from "../same-value.ts";

export function reconcileFormerRoutes(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state: after, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  let state = after;
  for (const key of listAffected(before, after)) {
    const [service, frontend] = [after.services.get(key), findFrontend(after, key)];
    if (service !== undefined) {
      const { formerRoutes: stored = [], ...rest } = service;
      const formerRoutes = listServiceFormerRoutes(before, after, service);
      if (sameValue(formerRoutes, stored)) continue;
      const next = { ...rest, ...(formerRoutes.length > 0 && { formerRoutes }) };
      state = { ...state, services: withEntry(state.services, key, next) };
    } else if (frontend !== undefined) {
      const { formerRoutes: stored = [], ...rest } = frontend.record;
      const formerRoutes = listFrontendFormerRoutes(before, after, frontend);
      if (sameValue(formerRoutes, stored)) continue;
      const record = { ...rest, ...(formerRoutes.length > 0 && { formerRoutes }) };
      state = withSameVersion(state, { ...frontend, record });
    }
  }
  return state === after ? applied : { outcome, state };
}

/** Lists the keys of services and frontends. */
function listAffected(before: ClusterState, after: ClusterState): ReadonlySet<ServiceKey> {
  const keys = new Set(listChangedFrontends(before, after));
  const services = [...keys].flatMap((key) =>
    [before, after].flatMap((state) =>
      listBackends(state, key).map(({ spec }) => serviceKeyOf(spec)),
    ),
  );
  for (const { key, before: old, after: now } of diffMaps(before.services, after.services))
    if (old?.spec !== now?.spec || old?.templates !== now?.templates) services.push(key);
  for (const change of after.objects ? diffMaps(before.tasks, after.tasks) : []) {
    const task = change.before?.labelOverlay ? change.before : change.after;
    if (task?.labelOverlay) services.push(task.service);
  }
  for (const key of new Set(services)) {
    keys.add(key);
    for (const state of [before, after])
      for (const frontend of listFrontendKeys(state, key)) keys.add(frontend);
  }
  return keys;
}

/** Lists the frontends whose records have changed, or the rules and placeholders that name them. */
function listChangedFrontends(before: ClusterState, after: ClusterState): readonly ServiceKey[] {
  const listVersions = <T>(changes: readonly MapChange<unknown, T>[]) =>
    changes.flatMap((change) => [change.before, change.after].filter((each) => each !== undefined));
  const listChanged = <Type extends RecordType>(type: Type) =>
    listVersions(diffMaps(recordsOf(before, type), recordsOf(after, type)));
  const keys = listChanged("frontend").map(({ namespace, name }) => frontendKey(namespace, name));
  const routes = listChanged("route");
  if (routes.length + listChanged("gateway").length + listChanged("namespace").length === 0)
    return keys;
  // By value, since the identity of a rule depends on what this node has cached.
  const rules = diffMaps(activeRules(before), activeRules(after)).filter(
    (change) => !sameValue(change.before, change.after),
  );
  return [
    ...keys,
    ...listVersions(rules).flatMap((rule) => rule.targets.map((each) => backendKeyOf(rule, each))),
    ...routes.flatMap(({ namespace, record: { heldBackends = [] } }) =>
      heldBackends.map(({ name }) => frontendKey(namespace, name)),
    ),
  ];
}
