// Formats and deduplicates the reasons why a service is not ready.

import type { ServiceView } from "../../../../api/contract/index.ts";
import type { PendingReason } from "../../../../model/reasons/schemas.ts";

/** Maximum number of reasons printed per service during one wait. */
const maxTold = 10;

type Trouble = NonNullable<ServiceView["troubles"]>[number];

/** Returns the pending reasons, task problems and remedies of a service. */
export function reasonsOf({ pending, troubles = [] }: ServiceView): readonly string[] {
  return [...pending, ...troubles.map(formatTrouble), ...remediesOf(troubles)];
}

/** Returns each cause once per service, whichever task or node it occurs on. */
export class NewReasons {
  readonly #told = new Map<string, Set<string>>();

  of({ name, troubles = [] }: ServiceView, pending: readonly PendingReason[]): readonly string[] {
    const told = this.#told.getOrInsert(name, new Set());
    const reasons = [
      ...pending.map((each) => ({ key: pendingKey(each), text: each.message })),
      ...troubles.map((each) => ({ key: troubleKey(each), text: formatTrouble(each) })),
      ...remediesOf(troubles).map((text) => ({ key: text, text })),
    ];
    const news: string[] = [];
    for (const { key, text } of reasons) {
      if (told.has(key) || told.size >= maxTold) continue;
      told.add(key);
      news.push(text);
    }
    return news;
  }
}

function pendingKey({ reason, details: { dependency, failedRun, volume } }: PendingReason): string {
  return [reason, dependency, failedRun, volume].join();
}

function troubleKey({ message, failure }: Trouble): string {
  if (failure === undefined) return message;
  const { reason, details, output } = failure;
  // These two codes cover many causes.
  if (reason === "start_failed" || reason === "unknown") return details.summary ?? message;
  const { container, hookNumber, imageProblem, otherPorts } = details;
  return [reason, container, hookNumber, imageProblem, otherPorts, output !== undefined].join();
}

function formatTrouble({ task, node, message }: Trouble): string {
  return `${task} on ${node}: ${message}`;
}

function remediesOf(troubles: readonly Trouble[]): readonly string[] {
  return [...new Set(troubles.flatMap(({ remedy }) => remedy ?? []))];
}
