// `waitsForRoom`, which tells a written `order: start-first` from the default.

import { requiredGenericResources } from "./devices.ts";
import { reservationOf } from "./pod.ts";
import type { RolloutSpec, ServiceSpec, TaskTemplate } from "./service-spec.ts";

/** Whether a task can lack room. The order of other services is stored as it was in 0.6. */
export function reservesRoom(template: TaskTemplate): boolean {
  const { cpuMillis = 0, memoryBytes = 0 } = reservationOf(template);
  return cpuMillis > 0 || memoryBytes > 0 || requiredGenericResources(template).length > 0;
}

/** Returns the spec as 0.6 can read it. That release always waits for room. */
export function withoutRoomWait(spec: ServiceSpec): ServiceSpec {
  const { update, rollback } = spec;
  if (!update.waitsForRoom && !rollback?.waitsForRoom) return spec;
  const strip = ({ waitsForRoom: _waits, ...rollout }: RolloutSpec) => rollout;
  return { ...spec, update: strip(update), ...(rollback && { rollback: strip(rollback) }) };
}
