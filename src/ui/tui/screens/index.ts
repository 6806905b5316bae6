import { resolveTaskRoute, toServiceParams, type WatchClient } from "../../model/index.ts";
import { quiet, span } from "../line.ts";
import { paragraph, polledRows, type ScreenContent } from "../screen-content.ts";
import type { CliReport, ScreenContext } from "../screen-state.ts";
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
import { volumesScreen } from "./volumes.ts";
import { whyScreen } from "./why.ts";

/** Builds the terminal UI screen for the current route. */
export function buildScreen(
  context: ScreenContext,
  { connection }: Pick<WatchClient, "connection">,
): ScreenContent {
  const { mirror, width, screenState } = context;
  const { route } = screenState;
  const notFound = (what: string): ScreenContent => ({
    rows: paragraph(quiet(`The ${what} does not exist.`), width),
  });
  if (route.kind === "keys") return keysScreen(context);
  if (mirror.cluster === undefined) {
    return {
      rows:
        connection.kind === "disconnected"
          ? paragraph(span(context.qualifyCommands(connection.reason)), width)
          : [],
    };
  }
  switch (route.kind) {
    case "overview":
      return overviewScreen(context);
    case "namespaces":
      return namespacesScreen(context);
    case "services":
      return servicesScreen(route.namespace, context);
    case "tasks":
      return tasksScreen(route.namespace, context);
    case "nodes":
      return nodesScreen(context);
    case "volumes":
      return volumesScreen(route.namespace, context);
    case "events":
      return eventsScreen(route.object, context);
    case "logs":
      return logsScreen(route, context);
    case "queue":
      return queueScreen(context);
    case "details":
    case "doctor":
      return reportScreen(route, context);
    case "node": {
      const node = mirror.nodeNamed(route.name);
      return node ? nodeScreen(node, context) : notFound(`node ${route.name}`);
    }
    case "task": {
      const task = resolveTaskRoute(route, mirror.tasksOf(route.service));
      return task ? taskScreen(task, context) : notFound(`task ${route.name}`);
    }
    default: {
      if (route.kind === "why" && route.at !== undefined) {
        const object = route.task
          ? `${toServiceParams(route.service).namespace}/${route.task}`
          : route.service;
        return reportScreen({ kind: "then", object, at: route.at }, context);
      }
      const service = mirror.services.get(route.service);
      if (service === undefined) return notFound(`service ${route.service}`);
      if (route.kind === "why") return whyScreen(service, route.task, context);
      return route.kind === "history"
        ? historyScreen(service, context)
        : serviceScreen(service, context);
    }
  }
}

/** The doctor makes every node test its disk and links, so it is not rerun while the user reads. */
function reportScreen(
  report: CliReport,
  { screenState, width, report: load }: ScreenContext,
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
