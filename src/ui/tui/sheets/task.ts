// The detail screen of a task.

import type { LiveTask, TaskView } from "../../../api/contract/index.ts";
import { ageText, imageText, logObject, shownState, taskObject } from "../../model/index.ts";
import { markOf } from "../glyphs.ts";
import { blank, bold, quiet, said, span } from "../line.ts";
import { leadsTo, offersOfTask, shellIn } from "../offers.ts";
import { facts, gap, type Row, row, type Sheet, section } from "../sheet.ts";
import { table } from "../table.ts";
import type { Scene } from "../visit.ts";
import { beside } from "./beside.ts";
import { chartRows } from "./charts.ts";
import { latelyRows } from "./events.ts";
import { lastLines } from "./logs.ts";

export function taskSheet(task: LiveTask, whole: Scene): Sheet {
  const { mirror, visit, nowMs } = whole;
  const { id, namespace, name, service, node, health, restarts, exitCode } = task;
  const state = shownState(task, mirror);
  const full = visit.feeds
    .polled(
      "task",
      (client, signal) => client.call("listTasks", { query: { namespace, service }, signal }),
      { everyMs: 5_000, stamp: `${id} ${state.text}` },
    )
    ?.value?.find((each) => each.id === id);
  const main = (scene: Scene): Sheet => ({
    rows: [
      {
        ...row(
          markOf(state.mark),
          blank(1),
          bold(name),
          blank(2),
          said(state),
          quiet(` on ${node}`),
        ),
        key: "task",
      },
      ...facts(
        [
          ["message", span(task.message, state.tone === "broken" ? "broken" : "plain")],
          ["health", health === "none" ? "" : health],
          ["restarts", restarts === 0 ? "" : String(restarts)],
          ["exit code", exitCode === null ? "" : String(exitCode)],
          ["revision", `${task.revision}${full ? `, ${imageText(full.image)}` : ""}`],
          [
            "started",
            `${ageText(task.createdAt, nowMs)} ago${full?.reason ? `: ${full.reason}` : ""}`,
          ],
          ["placement", full?.placement ?? ""],
          ["address", [full?.address ?? "", ...(full?.listens ?? [])].join("  ").trim()],
          ["host ports", full?.ports.join(", ") ?? ""],
        ],
        scene.width,
      ),
      ...containerRows(task, full?.containers ?? [], scene),
      ...chartRows(visit.feeds.history(taskObject(task)), scene),
      ...section("Recent logs", lastLines({ kind: "logs", objects: [logObject(task)] }, 8, scene)),
    ],
    offers: [
      { verb: "open", label: "node", stop: { kind: "machine", name: node } },
      ...offersOfTask(task, mirror),
    ],
  });
  return beside(whole, main, (scene) =>
    section("Recent events", latelyRows(`${namespace}/${name}`, scene)),
  );
}

/** Lists the containers of a pod, each with its own logs and shell. */
function containerRows(
  task: LiveTask,
  containers: TaskView["containers"],
  { visit, width }: Scene,
): readonly Row[] {
  if (containers.length === 0) return [];
  const rows = table(containers, {
    width,
    widths: visit.widthsOf("containers"),
    columns: [
      { heading: "CONTAINER", cell: ({ name }) => [span(name)] },
      { heading: "ROLE", cell: ({ role }) => [quiet(role)] },
      {
        heading: "STATE",
        cell: ({ status }) => [span(status, status === "failed" ? "broken" : "plain")],
      },
      {
        heading: "HEALTH",
        cell: ({ health }) =>
          health === "none" ? [] : [span(health, health === "unhealthy" ? "broken" : "plain")],
      },
      { heading: "EXIT", side: "right", cell: ({ exitCode }) => [span(String(exitCode ?? ""))] },
      { heading: "IMAGE", least: 16, cell: ({ image }) => [span(imageText(image))] },
    ],
    about: ({ name: container }) => ({
      key: `container ${container}`,
      offers: () => [
        leadsTo("logs", { kind: "logs", objects: [logObject(task)], container }),
        shellIn(task, container),
      ],
    }),
  });
  return [gap, ...rows];
}
