import { resolveTaskRoute, toServiceParams, type WatchClient } from "../../model/index.ts";
import { quiet, span } from "../line.ts";
import { paragraph, polledRows, type ScreenContent } from "../screen-content.ts";
import type { CliReport, RenderContext } from "../screen-state.ts";
import { eventsScreen } from "./events.ts";
import { historyScreen } from "./history.ts";
import { keysScreen } from "./keys.ts";
import { logsScreen } from "./logs.ts";
import { nodeScreen } from "./node.ts";
import { nodesScreen } from "./nodes.ts";
import { overviewScreen } from "./overview.ts";
import { queueScreen } from "./queue.ts";
import { serviceScreen } from "./service.ts";
import { namespacesScreen, servicesScreen } from "./services.ts";
import { taskScreen } from "./task.ts";
import { tasksScreen } from "./tasks.ts";
import { whyScreen } from "./why.ts";

/** Builds the terminal UI screen for the current route. */
export function buildScreen(
  context: RenderContext,
  { connection }: Pick<WatchClient, "connection">,
): ScreenContent {
  const { mirror, width, screenState } = context;
  const { stop } = screenState;
  const notFound = (what: string): ScreenContent => ({
    rows: paragraph(quiet(`The ${what} does not exist.`), width),
  });
  if (stop.kind === "keys") return keysScreen(context);
  if (mirror.cluster === undefined) {
    return {
      rows:
        connection.kind === "disconnected"
          ? paragraph(span(context.qualifyCommands(connection.reason)), width)
          : [],
    };
  }
  switch (stop.kind) {
    case "overview":
      return overviewScreen(context);
    case "namespaces":
      return namespacesScreen(context);
    case "services":
      return servicesScreen(stop.namespace, context);
    case "tasks":
      return tasksScreen(stop.namespace, context);
    case "machines":
      return nodesScreen(context);
    case "events":
      return eventsScreen(stop.object, context);
    case "logs":
      return logsScreen(stop, context);
    case "waiting":
      return queueScreen(context);
    case "details":
    case "doctor":
      return reportScreen(stop, context);
    case "machine": {
      const node = mirror.nodeNamed(stop.name);
      return node ? nodeScreen(node, context) : notFound(`node ${stop.name}`);
    }
    case "task": {
      const task = resolveTaskRoute(stop, mirror.tasksOf(stop.service));
      return task ? taskScreen(task, context) : notFound(`task ${stop.name}`);
    }
    default: {
      if (stop.kind === "why" && stop.at !== undefined) {
        const object = stop.task
          ? `${toServiceParams(stop.service).namespace}/${stop.task}`
          : stop.service;
        return reportScreen({ kind: "then", object, at: stop.at }, context);
      }
      const service = mirror.services.get(stop.service);
      if (service === undefined) return notFound(`service ${stop.service}`);
      if (stop.kind === "why") return whyScreen(service, stop.task, context);
      return stop.kind === "history"
        ? historyScreen(service, context)
        : serviceScreen(service, context);
    }
  }
}

/** The doctor makes every node test its disk and links, so it is not rerun while the user reads. */
function reportScreen(
  report: CliReport,
  { screenState, width, report: load }: RenderContext,
): ScreenContent {
  const everyMs = report.kind === "details" ? 5_000 : 3_600_000;
  const polled = screenState.feeds.polled("report", (_, signal) => load(report, signal), {
    everyMs,
  });
  return {
    rows: polledRows(polled, width, (text) =>
      text
        .trimEnd()
        .split("\n")
        .flatMap((line) => paragraph(span(line), width)),
    ),
  };
}
