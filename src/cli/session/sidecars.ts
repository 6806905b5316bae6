// Resolves the names of a pod's sidecars, which commands accept in place of the service name.

import type { ServiceView } from "../../api/contract/index.ts";

/** Returns the service's name and the names of its pod's containers. */
export function serviceNamesOf(service: ServiceView): readonly string[] {
  const { name, spec } = service;
  // The containers of a Kubernetes pod are no services, and many share a name such as `app`.
  if (spec.owner) return [name];
  return [...new Set([name, spec.template.pod?.main ?? name, ...sidecarNamesOf(service)])];
}

/** Returns the pod's containers other than the main one, including init containers. */
export function sidecarNamesOf({ spec }: ServiceView): readonly string[] {
  return spec.template.pod?.others.map(({ name }) => name) ?? [];
}

/** Returns the sidecar that `text`, such as `side` or `shop/side`, names. */
export function findSidecar(service: ServiceView, text: string): string | undefined {
  const name = text.slice(text.indexOf("/") + 1);
  return name !== service.name && sidecarNamesOf(service).includes(name) ? name : undefined;
}

export function formatSidecarNote({ namespace, name }: ServiceView, sidecar: string): string {
  return `${sidecar} is a container in the pod of ${namespace}/${name}, which starts and stops as a whole.`;
}
