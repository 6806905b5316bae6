// Describes the scheduler's plans and pending tasks, for the confirmation dialogs and `why`.

import type { PendingView, WhatIfView } from "../../api/contract/index.ts";
import { pluralize } from "../../lib/index.ts";
import { formatList } from "./formats.ts";
import type { Phrase } from "./status-labels.ts";

type Move = WhatIfView["services"][number]["moves"][number];

export const plainPhrase = (text: string): Phrase => ({ text, tone: "plain" });
export const warningPhrase = (text: string): Phrase => ({ text, tone: "warning" });

/**
 * Removes the moves that `baseline`, the plan without any change, also has: those of a running
 * update or a lost node. Moves off `drainedNode` always count.
 */
export function subtractBaseline(
  plan: WhatIfView,
  baseline: WhatIfView,
  drainedNode?: string,
): WhatIfView {
  // Ignores the destination, which the change may affect.
  const keyOf = (service: string, { slot, from, to }: Move) =>
    JSON.stringify([service, slot, from, to === null]);
  const known = new Set(
    baseline.services.flatMap(({ service, moves }) => moves.map((move) => keyOf(service, move))),
  );
  const services = plan.services.map((each) => ({
    ...each,
    moves: each.moves.filter(
      (move) => move.from === drainedNode || !known.has(keyOf(each.service, move)),
    ),
  }));
  const volumes = plan.volumes?.filter(
    ({ name, effect }) =>
      !baseline.volumes?.some((each) => each.name === name && each.effect === effect),
  );
  return { ...plan, services, volumes };
}

/**
 * Returns a sentence per service and kind of move. Pending tasks are listed only for the affected
 * services, since others may be pending already.
 */
export function describePlanEffect(
  { services, pending, staying = [], volumes = [], notices = [], isComplete }: WhatIfView,
  isAffected: (service: string) => boolean,
): readonly Phrase[] {
  const moves = services.flatMap(({ service, moves: all }) => {
    const starts = all.flatMap(({ from, to }) => (from === null && to !== null ? [to] : []));
    const stops = all.flatMap(({ from, to }) => (to === null && from !== null ? [from] : []));
    const moved = all.flatMap(({ from, to }) => (from !== null && to !== null ? [to] : []));
    const describe = (nodes: readonly string[], action: string, preposition: string) => {
      const verb = nodes.length === 1 ? `${action}s` : action;
      const text = `${service}: ${pluralize(nodes.length, "task")} ${verb} ${preposition} ${formatDistinctNames(nodes)}.`;
      return nodes.length === 0 ? [] : [plainPhrase(text)];
    };
    return [
      ...describe(starts, "start", "on"),
      ...describe(stops, "stop", "on"),
      ...describe(moved, "move", "to"),
    ];
  });
  return [
    ...describeStaying(
      staying.filter(({ service }) => isAffected(service)),
      pending,
    ),
    ...describePending(pending.filter(({ service }) => isAffected(service))),
    ...notices.map(warningPhrase),
    ...moves,
    ...volumes.map(({ name, outcome, effect }) =>
      (outcome === "blocks_drain" ? warningPhrase : plainPhrase)(`Volume ${name} ${effect}.`),
    ),
    ...(isComplete
      ? []
      : [
          warningPhrase(
            "The simulation reached its limit, so more changes would follow. If you confirm, check the tasks afterwards.",
          ),
        ]),
  ];
}

function describeStaying(
  staying: NonNullable<WhatIfView["staying"]>,
  pending: readonly PendingView[],
): readonly Phrase[] {
  return [...Map.groupBy(staying, ({ service }) => service)].map(([service, tasks]) => {
    const nodes = tasks.map(({ node }) => node);
    const blocker = pending.find(
      (each) => each.service === service && nodes.includes(each.details?.node ?? ""),
    );
    const keeps = tasks.length === 1 ? "1 task keeps" : `${tasks.length} tasks keep`;
    // Nothing blocks the task of a job, but it has to end by itself.
    const end =
      blocker === undefined
        ? "waits for that to end."
        : `will not finish. ${describeBlocker(blocker)}`;
    const text = `${service}: ${keeps} running on ${formatDistinctNames(nodes)}, and the drain ${end}`;
    return warningPhrase(text);
  });
}

function describeBlocker({ nodes, details, message }: PendingView): string {
  if (details?.volume) return `Its data (${details.volume}) does not move.`;
  return nodes.length > 0 ? "No other node is suitable." : message;
}

/** Whether the entry is about a task that runs, but cannot leave its draining node. */
function isBlockedMove({ cause, details }: PendingView): boolean {
  return cause === "unplaceable" && details?.node !== undefined;
}

/** Groups the entries of `why` that share a reason. `state` continues a sentence about their tasks. */
export function groupPending(all: readonly PendingView[]) {
  const groups = Map.groupBy(all, (each) =>
    each.nodes.length === 0 ? each.message : JSON.stringify([each.nodes, isBlockedMove(each)]),
  );
  return [...groups].map(([key, entries]) => {
    const first = entries[0] as PendingView;
    const count = entries.length;
    const pending = count === 1 ? "is pending" : "are pending";
    return { key, first, count, state: isBlockedMove(first) ? "cannot move" : pending };
  });
}

function describePending(pending: readonly PendingView[]): readonly Phrase[] {
  const unplaceable = pending.filter(
    (each) => each.cause === "unplaceable" && !isBlockedMove(each),
  );
  return [...Map.groupBy(unplaceable, ({ service }) => service)].map(([service, tasks]) => {
    const help = tasks[0]?.wouldHelp ? ` Would be placed by: ${tasks[0].wouldHelp}.` : "";
    const text = `${service}: ${pluralize(tasks.length, "task")} would be pending.${help}`;
    return { text, tone: "broken" };
  });
}

/** Formats distinct names as `n1, n2, n3, n4 and 7 more`. */
export function formatDistinctNames(names: readonly string[]): string {
  return formatList([...new Set(names)], 4);
}
