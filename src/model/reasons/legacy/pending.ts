import type { PendingReason } from "../schemas.ts";

const rules: readonly (readonly [PendingReason["reason"], RegExp])[] = [
  ["unplaceable", /^is pending: (?:.*?the data of volume (?<volume>\S+) is on )?/],
  ["backing_off", /^has failed(?: with \d+ tasks in a row)?; a new task is tried in /],
  ["preempting", /^waits for room on (?<node>\S+): /],
  ["awaiting_stop", /^waits until its predecessor on (?<node>\S+) has stopped/],
  ["fetching_image", /^is updated when (?<node>\S+) has fetched (?<image>\S+)\.$/],
  ["image_unavailable", /^is not updated: (?<node>\S+) cannot fetch (?<image>\S+): /],
  [
    "dependency",
    /^waits for (?<dependency>\S+) to (?<verb>run|be healthy|complete)(?:: its run (?<run>\d+) failed)?/,
  ],
];

const conditions: Readonly<Record<string, PendingReason["details"]["condition"]>> = {
  run: "started",
  "be healthy": "healthy",
  complete: "completed",
};

/** Parses the sentence about a missing task in an event of 0.1 or 0.2. */
export function parseLegacyPending(message: string): PendingReason {
  const [, task, rest = ""] = /^([\w-]+\/[\w.-]+) (.*)/s.exec(message) ?? [];
  for (const [reason, pattern] of rules) {
    const match = pattern.exec(rest);
    if (match === null) continue;
    const { verb, run, volume, ...names } = match.groups ?? {};
    const details = {
      task,
      ...names,
      ...(volume && { volume }),
      ...(verb && { condition: conditions[verb] }),
      ...(run && { failedRun: Number(run) }),
    };
    return { reason, message, details };
  }
  return { reason: "unknown", message, details: {} };
}
