// The detail screen of a task.

import type { LiveTask, TaskView } from "../../../api/contract/index.ts";
import {
  describeTaskWithAlerts,
  formatAgeCell,
  formatImageCell,
  formatLogObject,
  formatTaskObject,
} from "../../model/index.ts";
import { markGlyph } from "../glyphs.ts";
import { navigateCommand, shellKeyCommand, taskKeyCommands } from "../key-commands.ts";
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
import { table } from "../table.ts";
import { chartRows } from "./charts.ts";
import { recentEventRows } from "./events.ts";
import { logTailRows } from "./logs.ts";
import { splitLayout } from "./split-layout.ts";

export function taskScreen(task: LiveTask, outer: ScreenContext): ScreenContent {
  const { mirror, screenState, nowMs } = outer;
  const { id, namespace, name, service, node, health, restarts, exitCode } = task;
  const state = describeTaskWithAlerts(task, mirror);
  const detail = screenState.feeds
    .polled(
      "task",
      (client, signal) => client.call("listTasks", { query: { namespace, service }, signal }),
      { everyMs: 5_000, stamp: `${id} ${state.text}` },
    )
    ?.value?.find((each) => each.id === id);
  const main = (context: ScreenContext): ScreenContent => ({
    rows: [
      {
        ...row(
          markGlyph(state.mark),
          blank(1),
          bold(name),
          blank(2),
          phraseSpan(state),
          quiet(` on ${node}`),
        ),
        key: "task",
      },
      ...propertyRows(
        [
          ["pod", task.pod ?? ""],
          [
            "message",
            span(
              context.qualifyCommands(task.message),
              state.tone === "broken" ? "broken" : "plain",
            ),
          ],
          ["health", health === "none" ? "" : health],
          ["restarts", restarts === 0 ? "" : String(restarts)],
          ["exit code", exitCode === null ? "" : String(exitCode)],
          ["revision", `${task.revision}${detail ? `, ${formatImageCell(detail.image)}` : ""}`],
          [
            "started",
            `${formatAgeCell(task.createdAt, nowMs)} ago${detail?.reason ? `: ${detail.reason}` : ""}`,
          ],
          ["placed", detail?.placement ?? ""],
          ["address", [detail?.address ?? "", ...(detail?.listens ?? [])].join("  ").trim()],
          ["host ports", detail?.ports.join(", ") ?? ""],
        ],
        context.width,
      ),
      ...containerRows(task, detail?.containers ?? [], context),
      ...chartRows(screenState.feeds.history(formatTaskObject(task)), context),
      ...section(
        "Recent logs",
        logTailRows({ kind: "logs", objects: [formatLogObject(task)] }, 8, context),
      ),
    ],
    commands: [
      { action: "open", label: "node", route: { kind: "node", name: node } },
      ...taskKeyCommands(task, mirror),
    ],
  });
  return splitLayout(outer, main, (context) =>
    section("Recent events", recentEventRows(`${namespace}/${name}`, context)),
  );
}

/** Lists the containers of a pod, each with its own logs and shell. */
function containerRows(
  task: LiveTask,
  containers: TaskView["containers"],
  { screenState, width }: ScreenContext,
): readonly Row[] {
  if (containers.length === 0) return [];
  const rows = table(containers, {
    width,
    widths: screenState.widthsOf("containers"),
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
      { heading: "IMAGE", minWidth: 16, cell: ({ image }) => [span(formatImageCell(image))] },
    ],
    rowOptions: ({ name: container }) => ({
      key: `container ${container}`,
      commands: () => [
        navigateCommand("logs", { kind: "logs", objects: [formatLogObject(task)], container }),
        shellKeyCommand(task, container),
      ],
    }),
  });
  return [gap, ...rows];
}
