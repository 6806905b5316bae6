import type { IContainerState } from "kubernetes-models/v1/ContainerState";
import type { IPod } from "kubernetes-models/v1/Pod";
import { mask } from "../../../model/reasons/mask.ts";

/** Masks a Pod's termination messages, which can be the end of its logs. */
export function hideTerminationMessages(pod: IPod, mayReadLogs: () => boolean): IPod {
  if (listExitsWithMessage(pod).length === 0 || mayReadLogs()) return pod;
  const copy = structuredClone(pod);
  for (const exit of listExitsWithMessage(copy)) exit.message = mask;
  return copy;
}

function listExitsWithMessage({
  status: { containerStatuses = [], initContainerStatuses = [] } = {},
}: IPod) {
  return [...initContainerStatuses, ...containerStatuses]
    .flatMap(({ state = {}, lastState = {} }): IContainerState[] => [state, lastState])
    .flatMap(({ terminated }) => (terminated?.message ? [terminated] : []));
}
