import type { ServiceView } from "../../../../api/contract/index.ts";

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

/** A hook that fails makes its task unhealthy. What it has printed is in the message, and in no log. */
export function isOfHook(message: string): boolean {
  return /(?:^|: )Its post_start hook .* failed: /s.test(message);
}

/** The job that a pending task waits for, and whether that has said that it has failed. */
export function awaitedJob(reason: string): { name: string; hasFailed: boolean } | undefined {
  const [, name, failed] = / waits for (\S+) to complete(: its run \d+ failed)?/.exec(reason) ?? [];
  return name === undefined ? undefined : { name, hasFailed: failed !== undefined };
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
