import type { EventView, LiveNode, LiveService, LiveTask } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";
import { machineState, serviceState, shownState } from "./words.ts";

/**
 * Compiles the row filter typed after `/`. Every word must match, ignoring case. `!word` excludes,
 * and `a|b` matches either.
 */
export function filterOf(typed: string): (text: string) => boolean {
  const terms = typed
    .toLowerCase()
    .split(/\s+/)
    .map((word) => ({
      isWanted: !word.startsWith("!"),
      choices: word
        .replace(/^!/, "")
        .split("|")
        .filter((choice) => choice !== ""),
    }))
    .filter(({ choices }) => choices.length > 0);
  return (text) => {
    const lower = text.toLowerCase();
    return terms.every(
      ({ isWanted, choices }) => choices.some((choice) => lower.includes(choice)) === isWanted,
    );
  };
}

/** The searchable text of each kind of row. */
export const searched = {
  service: (service: LiveService, mirror: Mirror): string =>
    [
      service.id,
      service.image,
      serviceState(service, mirror, 0).note.text,
      ...service.endpoints,
    ].join(" "),
  task: (task: LiveTask, mirror: Mirror): string =>
    `${task.namespace}/${task.name} ${shownState(task, mirror).text} ${task.node} ${task.message}`,
  machine: (node: LiveNode, mirror: Mirror): string =>
    [
      `${node.name} ${machineState(node, mirror).text} ${node.role} ${node.address} ${node.version}`,
      ...Object.entries(node.labels).map(([name, value]) => `${name}=${value}`),
    ].join(" "),
  event: ({ object, type, reason, message }: EventView): string =>
    `${object} ${type} ${reason} ${message}`,
};
