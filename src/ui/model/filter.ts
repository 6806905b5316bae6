import {
  type EventView,
  type LiveNode,
  type LiveService,
  type LiveTask,
  lineMatcher,
  parseFilter,
} from "../../api/contract/index.ts";
import { describeEvent } from "./actors.ts";
import type { Mirror } from "./mirror.ts";
import { listNodeLabels } from "./objects.ts";
import {
  describeNodeState,
  describeServiceState,
  describeTaskWithAlerts,
} from "./status-labels.ts";
import type { VolumeRow } from "./volumes.ts";

/** Compiles the row filter typed after `/`, which has the syntax of the log search. */
export function compileFilter(filter: string): (text: string) => boolean {
  return lineMatcher({ filter });
}

/** Splits a text for highlighting: the parts at odd indexes are words of the filter. */
export function splitAtMatches(text: string, filter: string): readonly string[] {
  const words = parseFilter(filter)
    .filter(({ isExcluded }) => !isExcluded)
    .flatMap(({ choices }) => choices)
    .sort((a, b) => b.length - a.length)
    .map((word) => word.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&"));
  return words.length === 0 ? [text] : text.split(new RegExp(`(${words.join("|")})`, "iu"));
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
      ...listNodeLabels(node),
    ].join(" "),
  volume: ({ id, state, nodes, backup, services }: VolumeRow): string =>
    [id, state.text, nodes, backup.text, ...services].join(" "),
  event: (event: EventView): string =>
    `${event.object} ${event.type} ${event.reason} ${describeEvent(event)}`,
};
