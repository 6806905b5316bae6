import { type Live, paramsOf, taskAt } from "../../model/index.ts";
import { quiet, span } from "../line.ts";
import { answered, type Sheet, sentence } from "../sheet.ts";
import type { Report, Scene } from "../visit.ts";
import { eventsSheet } from "./events.ts";
import { historySheet } from "./history.ts";
import { keysSheet } from "./keys.ts";
import { logsSheet } from "./logs.ts";
import { machineSheet } from "./machine.ts";
import { machinesSheet } from "./machines.ts";
import { overviewSheet } from "./overview.ts";
import { serviceSheet } from "./service.ts";
import { namespacesSheet, servicesSheet } from "./services.ts";
import { taskSheet } from "./task.ts";
import { tasksSheet } from "./tasks.ts";
import { waitingSheet } from "./waiting.ts";
import { whySheet } from "./why.ts";

/** Builds the terminal UI screen for the current route. */
export function sheetOf(scene: Scene, { link }: Pick<Live, "link">): Sheet {
  const { mirror, width, visit } = scene;
  const { stop } = visit;
  const gone = (what: string): Sheet => ({
    rows: sentence(quiet(`The ${what} does not exist.`), width),
  });
  if (stop.kind === "keys") return keysSheet(scene);
  if (mirror.cluster === undefined) {
    return {
      rows: link.kind === "disconnected" ? sentence(span(scene.typedHere(link.reason)), width) : [],
    };
  }
  switch (stop.kind) {
    case "overview":
      return overviewSheet(scene);
    case "namespaces":
      return namespacesSheet(scene);
    case "services":
      return servicesSheet(stop.namespace, scene);
    case "tasks":
      return tasksSheet(stop.namespace, scene);
    case "machines":
      return machinesSheet(scene);
    case "events":
      return eventsSheet(stop.object, scene);
    case "logs":
      return logsSheet(stop, scene);
    case "waiting":
      return waitingSheet(scene);
    case "details":
    case "doctor":
      return reportSheet(stop, scene);
    case "machine": {
      const node = mirror.nodeNamed(stop.name);
      return node ? machineSheet(node, scene) : gone(`node ${stop.name}`);
    }
    case "task": {
      const task = taskAt(stop, mirror.tasksOf(stop.service));
      return task ? taskSheet(task, scene) : gone(`task ${stop.name}`);
    }
    default: {
      if (stop.kind === "why" && stop.at !== undefined) {
        const object = stop.task
          ? `${paramsOf(stop.service).namespace}/${stop.task}`
          : stop.service;
        return reportSheet({ kind: "then", object, at: stop.at }, scene);
      }
      const service = mirror.services.get(stop.service);
      if (service === undefined) return gone(`service ${stop.service}`);
      if (stop.kind === "why") return whySheet(service, stop.task, scene);
      return stop.kind === "history" ? historySheet(service, scene) : serviceSheet(service, scene);
    }
  }
}

/** The doctor makes every node test its disk and links, so it is not rerun while the user reads. */
function reportSheet(report: Report, { visit, width, report: ask }: Scene): Sheet {
  const everyMs = report.kind === "details" ? 5_000 : 3_600_000;
  const polled = visit.feeds.polled("report", (_, signal) => ask(report, signal), { everyMs });
  return {
    rows: answered(polled, width, (text) =>
      text
        .trimEnd()
        .split("\n")
        .flatMap((line) => sentence(span(line), width)),
    ),
  };
}
