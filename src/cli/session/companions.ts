import type { ServiceView } from "../../api/contract/index.ts";

/** Its own name, and those that the file has for the containers of its pod. */
export function namesOf(service: ServiceView): readonly string[] {
  const { name, spec } = service;
  return [...new Set([name, spec.template.pod?.main ?? name, ...companionsOf(service)])];
}

/** The containers of its pod besides the main one, also those that run first. */
export function companionsOf({ spec }: ServiceView): readonly string[] {
  return spec.template.pod?.others.map(({ name }) => name) ?? [];
}

/** The companion by whose name, as in `side` or `shop/side`, this service was found. */
export function companionCalled(service: ServiceView, text: string): string | undefined {
  const name = text.slice(text.indexOf("/") + 1);
  return name !== service.name && companionsOf(service).includes(name) ? name : undefined;
}

export function inPodText({ namespace, name }: ServiceView, companion: string): string {
  return `${companion} is a container in the pod of ${namespace}/${name}, which starts and stops as a whole.`;
}
