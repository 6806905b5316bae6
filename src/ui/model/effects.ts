import type { PendingView, WhatIfView } from "../../api/contract/index.ts";
import { counted } from "../../lib/index.ts";
import type { Phrase } from "./words.ts";

type Move = WhatIfView["services"][number]["moves"][number];

export const plain = (text: string): Phrase => ({ text, tone: "plain" });
export const warning = (text: string): Phrase => ({ text, tone: "warning" });

/**
 * Without the moves that are in `anyway`, the plan for no change at all: those of an update under
 * way, or of a lost machine. That a task leaves `emptied` is always the change's doing.
 */
export function ownPart(plan: WhatIfView, anyway: WhatIfView, emptied?: string): WhatIfView {
  // Not by where a task goes: the change may take the room that it would have had.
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
 * What the scheduler would do, in sentences: one for each kind of move of each service. What would
 * have no place is told of the services concerned only: others may have none as it is.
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
      const text = `${service}: ${counted(nodes.length, "task")} ${verb} ${where} ${some(nodes)}.`;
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
    ...(isComplete ? [] : [warning("More would follow than could be played through.")]),
  ];
}

function homeless(pending: readonly PendingView[]): readonly Phrase[] {
  const unplaceable = pending.filter(({ cause }) => cause === "unplaceable");
  return [...Map.groupBy(unplaceable, ({ service }) => service)].map(([service, tasks]) => {
    const help = tasks[0]?.wouldHelp ? ` Would be placed by: ${tasks[0].wouldHelp}.` : "";
    const text = `${service}: ${counted(tasks.length, "task")} would have no place.${help}`;
    return { text, tone: "broken" };
  });
}

/** `n1, n2, n3, n4 and 7 more`, each once. */
export function some(names: readonly string[]): string {
  const distinct = [...new Set(names)];
  const more = distinct.length > 4 ? ` and ${distinct.length - 4} more` : "";
  return distinct.slice(0, 4).join(", ") + more;
}
