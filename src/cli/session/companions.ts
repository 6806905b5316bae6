// Resolves the names of a pod's sidecars, which commands accept in place of the service name.

import type { ServiceView } from "../../api/contract/index.ts";

/** Returns the service's name and the names of its pod's containers. */
export function namesOf(service: ServiceView): readonly string[] {
  const { name, spec } = service;
  return [...new Set([name, spec.template.pod?.main ?? name, ...companionsOf(service)])];
}

/** Returns the pod's containers other than the main one, including init containers. */
export function companionsOf({ spec }: ServiceView): readonly string[] {
  return spec.template.pod?.others.map(({ name }) => name) ?? [];
}

/** Returns the sidecar that `text`, such as `side` or `shop/side`, names. */
export function companionCalled(service: ServiceView, text: string): string | undefined {
  const name = text.slice(text.indexOf("/") + 1);
  return name !== service.name && companionsOf(service).includes(name) ? name : undefined;
}

export function inPodText({ namespace, name }: ServiceView, companion: string): string {
  return `${companion} is a container in the pod of ${namespace}/${name}, which starts and stops as a whole.`;
}
