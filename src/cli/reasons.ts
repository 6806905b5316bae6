import type { ServiceView } from "../api/index.ts";

/** Of one service, while it is waited for. */
const maxTold = 10;

/** Which task it is and where, what it printed, and counts. */
const particulars = /^\S+ (?:on \S+ )?|".*"|\(.*?\)|\S*\d\S*/g;

/** All that is known of why a service is not as it should be, in sentences. */
export function reasonsOf({ pending, troubles = [] }: ServiceView): readonly string[] {
  return [
    ...pending,
    ...troubles.map(({ task, node, message }) => `${task} on ${node}: ${message}`),
    ...new Set(troubles.flatMap(({ remedy }) => remedy ?? [])),
  ];
}

/** Gives each reason once. Those that differ in particulars alone are one. */
export class NewReasons {
  readonly #told = new Map<string, Set<string>>();

  of(service: ServiceView): readonly string[] {
    const told = this.#told.get(service.name) ?? new Set();
    this.#told.set(service.name, told);
    const news: string[] = [];
    for (const reason of reasonsOf(service)) {
      const kind = reason.replace(particulars, "");
      if (told.has(kind) || told.size >= maxTold) continue;
      told.add(kind);
      news.push(reason);
    }
    return news;
  }
}
