import type { ContainerRequest } from "./container-runtime.ts";

/** So many that `web.shop.svc.cluster.local` too is asked with the search domain first. */
export const askerDots = "ndots:5";

/** What a container is told of its place in the cluster. */
export function namesEnvironment({ names }: ContainerRequest): Readonly<Record<string, string>> {
  return names?.address === undefined ? {} : { SKEIN_TASK_ADDRESS: names.address };
}
