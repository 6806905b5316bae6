import type { KubeObject } from "../object.ts";

export type Failure = { readonly reason: string; readonly message: string };

/** A condition of the Gateway API, which holds unless there is a failure. */
export function buildCondition({ metadata }: KubeObject, type: string, failure?: Failure) {
  return {
    type,
    status: failure ? ("False" as const) : ("True" as const),
    reason: type,
    message: "",
    ...failure,
    observedGeneration: metadata?.generation ?? 0,
    lastTransitionTime: metadata?.creationTimestamp ?? "",
  };
}
