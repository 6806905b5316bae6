// Describes the scheduler's what-if plan for a change, for the confirmation dialogs.

import type { PendingView, WhatIfView } from "../../api/contract/index.ts";
import { pluralize } from "../../lib/index.ts";
import type { Phrase } from "./words.ts";

type Move = WhatIfView["services"][number]["moves"][number];

export const plain = (text: string): Phrase => ({ text, tone: "plain" });
export const warning = (text: string): Phrase => ({ text, tone: "warning" });

/**
 * Removes the moves that `baseline`, the plan without any change, also has: those of a running
 * update or a lost node. Moves off `drainedNode` always count.
 */
export function ownPart(plan: WhatIfView, anyway: WhatIfView, emptied?: string): WhatIfView {
  // Ignores the destination, which the change may affect.
  const keyOf = (service: string, { slot, from, to }: Move) =>
    JSON.stringify([service, slot, from, to === null]);
  const known = new Set(
    anyway.services.flatMap(({ service, moves }) => moves.map((move) => keyOf(service, move))),
  );
  const services = plan.services.map((each) => ({
    ...each,
    moves: each.moves.filter(
      (move) => move.from === emptied || !known.has(keyOf(each.service, move)),
    ),
  }));
  return { ...plan, services };
}

/**
 * Returns a sentence per service and kind of move. Pending tasks are listed only for the affected
 * services, since others may be pending already.
 */
export function effectOf(
  { services, pending, isComplete }: WhatIfView,
  isConcerned: (service: string) => boolean,
): readonly Phrase[] {
  const moves = services.flatMap(({ service, moves: all }) => {
    const starts = all.flatMap(({ from, to }) => (from === null && to !== null ? [to] : []));
    const stops = all.flatMap(({ from, to }) => (to === null && from !== null ? [from] : []));
    const goes = all.flatMap(({ from, to }) => (from !== null && to !== null ? [to] : []));
    const told = (nodes: readonly string[], does: string, where: string) => {
      const verb = nodes.length === 1 ? `${does}s` : does;
      const text = `${service}: ${pluralize(nodes.length, "task")} ${verb} ${where} ${some(nodes)}.`;
      return nodes.length === 0 ? [] : [plain(text)];
    };
    return [
      ...told(starts, "start", "on"),
      ...told(stops, "stop", "on"),
      ...told(goes, "move", "to"),
    ];
  });
  return [
    ...homeless(pending.filter(({ service }) => isConcerned(service))),
    ...moves,
    ...(isComplete ? [] : [warning("The simulation was cut short: more changes would follow.")]),
  ];
}

function homeless(pending: readonly PendingView[]): readonly Phrase[] {
  const unplaceable = pending.filter(({ cause }) => cause === "unplaceable");
  return [...Map.groupBy(unplaceable, ({ service }) => service)].map(([service, tasks]) => {
    const help = tasks[0]?.wouldHelp ? ` Would be placed by: ${tasks[0].wouldHelp}.` : "";
    const text = `${service}: ${pluralize(tasks.length, "task")} would be pending.${help}`;
    return { text, tone: "broken" };
  });
}

/** Formats distinct names as `n1, n2, n3, n4 and 7 more`. */
export function some(names: readonly string[]): string {
  const distinct = [...new Set(names)];
  const more = distinct.length > 4 ? ` and ${distinct.length - 4} more` : "";
  return distinct.slice(0, 4).join(", ") + more;
}
