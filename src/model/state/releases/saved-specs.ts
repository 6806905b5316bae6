// The specs of a backup or an export, which must start without the history of their releases.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import { listBegunRestores } from "../backups/restores.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findMatchingSpec, listWaitingServices } from "../migrations.ts";
import { withHalt } from "./release.ts";
import { isLeftOut } from "./undone-releases.ts";

/**
 * Nothing depends on what only a release that went back had. Such a job is omitted, since it would
 * run. Such a service stays, stopped, since it may have data, and is listed in `leftOut`.
 */
export function listSpecsToSave(state: ClusterState): {
  readonly specs: readonly ServiceSpec[];
  readonly leftOut: readonly ServiceKey[];
} {
  const services = [...state.services.values()].filter(({ spec }) => spec.owner === undefined);
  const leftOut = new Set(
    services.filter((each) => isLeftOut(state, each)).map(({ spec }) => serviceKeyOf(spec)),
  );
  const specs = services
    .filter(({ spec }) => !(runsOncePerRevision(spec) && leftOut.has(serviceKeyOf(spec))))
    .map((service) => withoutDependencies(findSpecToSave(state, service), leftOut));
  return { specs, leftOut: [...leftOut] };
}

/** A service that was left out never starts, so the failed migration that it waits for is not saved. */
export function findSpecToSave(state: ClusterState, service: Service): ServiceSpec {
  const waiting = listWaitingServices(state.services, service);
  const matching = findMatchingSpec(
    service,
    waiting.filter((each) => !isLeftOut(state, each)),
  );
  return withoutRestoreStop(state, matching);
}

/** The spec as a restore will leave it. The record of the restore is not saved, so nothing else would. */
export function withoutRestoreStop(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  const held = listBegunRestores(state)
    .flatMap(({ databases, clients }) => [...databases, ...clients])
    .find(({ key }) => key === serviceKeyOf(spec));
  return held === undefined ? spec : withHalt(spec, held.staysStopped === true);
}

function withoutDependencies(spec: ServiceSpec, removed: ReadonlySet<ServiceKey>): ServiceSpec {
  const { dependsOn = [], ...rest } = spec;
  const kept = dependsOn.filter(({ service }) => !removed.has(serviceKey(spec.namespace, service)));
  if (kept.length === dependsOn.length) return spec;
  return kept.length === 0 ? rest : { ...rest, dependsOn: kept };
}
