// The detail screen of a service.

import type { LiveService } from "../../../api/contract/index.ts";
import {
  describeServiceState,
  findServiceAlerts,
  formatAgeCell,
  formatImageCell,
  maxMarks,
} from "../../model/index.ts";
import { serviceKeyCommands } from "../key-commands.ts";
import { blank, bold, phraseSpan, quiet, span } from "../line.ts";
import {
  gap,
  propertyRows,
  type Row,
  row,
  type ScreenContent,
  section,
} from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";
import { alertRows } from "./alerts.ts";
import { chartRows } from "./charts.ts";
import { recentEventRows } from "./events.ts";
import { briefHistory } from "./history.ts";
import { logTailRows } from "./logs.ts";
import { tasksLine } from "./services.ts";
import { splitLayout } from "./split-layout.ts";
import { taskRows } from "./tasks.ts";

export function serviceScreen(service: LiveService, outer: ScreenContext): ScreenContent {
  const { mirror, screenState } = outer;
  const { id, namespace, name, updatedAt } = service;
  const tasks = mirror.tasksOf(id);
  const main = (context: ScreenContext): ScreenContent => {
    const metrics = screenState.feeds.metrics({
      of: ["tasks", "services"],
      namespace,
      service: name,
    });
    const { rows, count } = taskRows({ services: [service], tasks }, metrics, context);
    const alerts = alertRows(findServiceAlerts(id, mirror), context);
    const history = screenState.feeds.history(`service/${id}`);
    // Each task needs its own stream, so a large service shows logs only on request.
    const isFew = tasks.length <= maxMarks;
    return {
      rows: [
        ...headerRows(service, context),
        ...(alerts.length > 0 ? [gap, ...alerts] : []),
        ...(rows.length > 0 ? [gap, ...rows] : []),
        ...chartRows(history, {
          width: context.width,
          changedAt: updatedAt,
          now: metrics.get(`service/${id}`) ?? {},
        }),
        ...section(
          "Recent logs",
          isFew ? logTailRows({ kind: "logs", objects: [id] }, 6, context) : [],
        ),
      ],
      commands: serviceKeyCommands(id, mirror),
      count,
    };
  };
  return splitLayout(outer, main, (context) => [
    ...section("Revisions", briefHistory(service, context)),
    ...section("Recent events", recentEventRows(id, context)),
  ]);
}

function headerRows(service: LiveService, context: ScreenContext): readonly Row[] {
  const { id, revision, image, endpoints, updatedAt } = service;
  const { note } = describeServiceState(service, context.mirror, context.nowMs);
  return [
    {
      ...row(bold(id), blank(2), ...tasksLine(service, context), blank(2), phraseSpan(note)),
      key: "service",
    },
    ...propertyRows(
      [
        ["kind", service.kind ?? ""],
        ["revision", span(`${revision}, ${formatImageCell(image)}`)],
        ["endpoints", endpoints.join("  ")],
        ["updated", quiet(`${formatAgeCell(updatedAt, context.nowMs)} ago`)],
      ],
      context.width,
    ),
  ];
}
