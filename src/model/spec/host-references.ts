import type { ServiceSpec } from "./service-spec.ts";

/** Whether the command or a variable of `spec` has the host name of `other` as a word. */
export function refersTo({ template }: ServiceSpec, other: ServiceSpec): boolean {
  const { entrypoint = [], command = [], environment } = template;
  const words = [...entrypoint, ...command, ...Object.values(environment)].flatMap((text) =>
    text.split(/[^\w-]+/),
  );
  return words.some((word) => word === other.name || word === other.template.hostname);
}
