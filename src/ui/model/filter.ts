import type { EventView, LiveNode, LiveService, LiveTask } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";
import {
  describeNodeState,
  describeServiceState,
  describeTaskWithAlerts,
} from "./status-labels.ts";
import type { VolumeRow } from "./volumes.ts";

/**
 * Compiles the row filter typed after `/`. Every word must match, ignoring case. `!word` excludes,
 * and `a|b` matches either.
 */
export function compileFilter(input: string): (text: string) => boolean {
  const terms = input
    .toLowerCase()
    .split(/\s+/)
    .map((word) => ({
      mustMatch: !word.startsWith("!"),
      choices: word
        .replace(/^!/, "")
        .split("|")
        .filter((choice) => choice !== ""),
    }))
    .filter(({ choices }) => choices.length > 0);
  return (text) => {
    const lower = text.toLowerCase();
    return terms.every(
      ({ mustMatch, choices }) => choices.some((choice) => lower.includes(choice)) === mustMatch,
    );
  };
}

/** The searchable text of each kind of row. */
export const searchableText = {
  service: (service: LiveService, mirror: Mirror): string =>
    [
      service.id,
      ...(service.kind ? [service.kind] : []),
      service.image,
      describeServiceState(service, mirror, 0).note.text,
      ...service.endpoints,
    ].join(" "),
  task: (task: LiveTask, mirror: Mirror): string =>
    `${task.namespace}/${task.name} ${describeTaskWithAlerts(task, mirror).text} ${task.node} ${task.message} ${task.pod ?? ""}`,
  node: (node: LiveNode, mirror: Mirror): string =>
    [
      `${node.name} ${describeNodeState(node, mirror).text} ${node.role} ${node.address} ${node.version}`,
      ...Object.entries(node.labels).map(([name, value]) => `${name}=${value}`),
    ].join(" "),
  volume: ({ id, state, nodes, backup, services }: VolumeRow): string =>
    [id, state.text, nodes, backup.text, ...services].join(" "),
  event: ({ object, type, reason, message }: EventView): string =>
    `${object} ${type} ${reason} ${message}`,
};
