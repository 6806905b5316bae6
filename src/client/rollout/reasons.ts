// Formats and deduplicates the reasons why a service is not ready.

import type { ServiceView } from "../../api/contract/index.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";

/** Maximum number of reasons printed per service during one wait. */
const maxReported = 10;

type TaskProblem = NonNullable<ServiceView["troubles"]>[number];

/** Returns the pending reasons, task problems and remedies of a service. */
export function listUnreadyReasons({
  pending,
  troubles: problems = [],
}: ServiceView): readonly string[] {
  return [...pending, ...problems.map(formatProblem), ...listRemedies(problems)];
}

/** Returns each cause once per service, whichever task or node it occurs on. */
export class ReasonDeduplicator {
  readonly #reported = new Map<string, Set<string>>();

  takeNew(
    { name, troubles: problems = [] }: ServiceView,
    pending: readonly PendingReason[],
  ): readonly string[] {
    const reported = this.#reported.getOrInsert(name, new Set());
    const reasons = [
      ...pending.map((each) => ({ key: pendingKey(each), text: each.message })),
      ...problems.map((each) => ({ key: problemKey(each), text: formatProblem(each) })),
      ...listRemedies(problems).map((text) => ({ key: text, text })),
    ];
    const fresh: string[] = [];
    for (const { key, text } of reasons) {
      if (reported.has(key) || reported.size >= maxReported) continue;
      reported.add(key);
      fresh.push(text);
    }
    return fresh;
  }
}

function pendingKey({ reason, details }: PendingReason): string {
  const { dependency, failedRun, earlierRun, volume } = details;
  return [reason, dependency, failedRun, earlierRun, volume].join();
}

function problemKey({ message, failure }: TaskProblem): string {
  if (failure === undefined) return message;
  const { reason, details, output } = failure;
  // These two codes cover many causes.
  if (reason === "start_failed" || reason === "unknown") return details.summary ?? message;
  const { container, hookNumber, imageProblem, otherPorts } = details;
  return [reason, container, hookNumber, imageProblem, otherPorts, output !== undefined].join();
}

function formatProblem({ task, node, message }: TaskProblem): string {
  return `${task} on ${node}: ${message}`;
}

function listRemedies(problems: readonly TaskProblem[]): readonly string[] {
  return [...new Set(problems.flatMap(({ remedy }) => remedy ?? []))];
}
