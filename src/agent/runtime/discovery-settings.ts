// Service discovery settings that all runtimes apply to containers.

import type { ContainerRequest } from "./container-runtime.ts";

/** High enough that even `web.shop.svc.cluster.local` is tried with the search domain first. */
export const clientDomainNdots = "ndots:5";

/** Returns the environment variable that gives a container its task's address. */
export function discoveryEnvironment({
  discovery,
}: ContainerRequest): Readonly<Record<string, string>> {
  return discovery?.address === undefined ? {} : { SKEIN_TASK_ADDRESS: discovery.address };
}
