import type { ServiceSpec, TaskTemplate } from "./service-spec.ts";

/** Cached, because one service is compared with all others. */
const wordsByTemplate = new WeakMap<TaskTemplate, ReadonlySet<string | undefined>>();

/** Whether the command or a variable of `spec` has the host name of `other` as a word. */
export function refersTo({ template }: ServiceSpec, other: ServiceSpec): boolean {
  const words = wordsByTemplate.getOrInsertComputed(template, splitIntoWords);
  return words.has(other.name) || words.has(other.template.hostname);
}

function splitIntoWords({ entrypoint = [], command = [], environment }: TaskTemplate) {
  const texts = [...entrypoint, ...command, ...Object.values(environment)];
  return new Set(texts.flatMap((text) => text.split(/[^\w-]+/)));
}
