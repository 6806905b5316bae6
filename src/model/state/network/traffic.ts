// Determines which revisions of a service get traffic during a blue-green update.

import type { Service } from "../cluster-state.ts";
import { areRevisionsEquivalent } from "../revision-equivalence.ts";
import { sameValue } from "../same-value.ts";

/** Whether tasks of this revision get traffic. */
export function getsTraffic(service: Service, revision: number): boolean {
  return service.traffic === undefined || isAmong(service, revision, service.traffic.revisions);
}

/** Whether tasks of this revision had the traffic before the last switch. */
export function hadTraffic(service: Service, revision: number): boolean {
  return service.traffic !== undefined && isAmong(service, revision, service.traffic.before);
}

/** Whether the switch is complete, so that only the newest revision gets traffic. */
export function hasSwitchedTraffic({ traffic, revision }: Service): boolean {
  return traffic === undefined || sameValue(traffic.revisions, [revision]);
}

/** Keeps traffic on the existing revisions until the scheduler switches it to the new one. */
export function holdTraffic(before: Service, next: Service): Service {
  if (next.spec.update.strategy?.kind !== "blue-green") {
    const { traffic: _traffic, ...mixed } = next;
    return mixed;
  }
  if (next.revision === before.revision || next.traffic !== undefined) return next;
  const revisions = [...before.templates.keys()];
  return { ...next, traffic: { revisions, before: [], sinceMs: next.updatedAtMs } };
}

function isAmong(service: Service, revision: number, revisions: readonly number[]): boolean {
  return revisions.some((each) => areRevisionsEquivalent(service, revision, each));
}
