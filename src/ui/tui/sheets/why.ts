import type { LiveService, PendingView, WhyView } from "../../../api/contract/index.ts";
import { ageText, needsOf, paramsOf, shownState, troubleFirst } from "../../model/index.ts";
import { markOf } from "../glyphs.ts";
import { blank, bold, flowed, quiet, said, span } from "../line.ts";
import { offersOfService } from "../offers.ts";
import {
  answered,
  facts,
  gap,
  type Row,
  row,
  rowsOf,
  type Sheet,
  section,
  sentence,
} from "../sheet.ts";
import type { Scene } from "../visit.ts";
import { attentionRows } from "./attention.ts";
import { missingRows } from "./events.ts";

const mostTasks = 50;

/**
 * The placement screen of a service: pending tasks, why each task is on its node, and where one
 * more would fit.
 */
export function whySheet(service: LiveService, task: string | undefined, scene: Scene): Sheet {
  const { mirror, visit, width } = scene;
  const { id, version, unplaced, running, desired, stopping } = service;
  const polled = visit.feeds.polled(
    "why",
    (client, signal) => client.call("why", { params: paramsOf(id), signal }),
    {
      everyMs: 3_000,
      stamp: `${version} ${unplaced === 0} ${running === desired} ${stopping === 0}`,
    },
  );
  const explained = answered(polled, width, (view) => {
    const tasks = view.tasks.filter(({ name }) => name === (task ?? name)).sort(troubleFirst);
    const more = `and ${tasks.length - mostTasks} more: press w on a task to see its placement`;
    const waiting = task === undefined ? view.pending : [];
    return [
      ...missingRows(view.unreachable, width),
      ...section("Last update", view.rollout ? sentence(span(view.rollout), width, 2) : []),
      ...scalingRows(view, width),
      ...pendingRows(waiting, width),
      ...tasks.slice(0, mostTasks).flatMap((each) => placedRows(each, scene)),
      ...(tasks.length > mostTasks ? [gap, row(quiet(more))] : []),
      ...section(
        "One more task",
        waiting.some(({ nodes }) => nodes.length > 0) ? [] : verdictRows(view.nodes, width),
      ),
    ];
  });
  const rows = [...attentionRows(needsOf(id, mirror), scene), ...explained];
  return { rows: rows[0] === gap ? rows.slice(1) : rows, offers: offersOfService(id, mirror) };
}

function scalingRows({ scaling }: WhyView, width: number): readonly Row[] {
  if (scaling === undefined) return [];
  const { replicas, ...sentences } = scaling;
  return section(`Autoscaled to ${replicas}`, facts(Object.entries(sentences), width));
}

/** Groups the pending tasks by reason. */
function pendingRows(pending: readonly PendingView[], width: number): readonly Row[] {
  const alike = Map.groupBy(pending, ({ nodes, message }) =>
    nodes.length === 0 ? message : JSON.stringify(nodes),
  );
  return [...alike.values()].flatMap((all) => {
    const [{ service, slot, node, message, nodes, wouldHelp }] = all as [PendingView];
    const name = `${paramsOf(service).name}.${node ?? slot}`;
    const title =
      all.length === 1 ? `${name} is pending` : `${name} and ${all.length - 1} more are pending`;
    return section(title, [
      ...(nodes.length === 0 ? sentence(span(message), width, 2) : verdictRows(nodes, width)),
      ...(wouldHelp === "" ? [] : sentence(span(`Would be placed by: ${wouldHelp}.`), width, 2)),
    ]);
  });
}

function verdictRows(nodes: WhyView["nodes"], width: number): readonly Row[] {
  const longest = Math.max(...nodes.map(({ node }) => node.length));
  return nodes.flatMap(({ node, fits, message }) => {
    const lead = [
      span(`  ${node.padEnd(longest)}  `),
      fits ? span("yes  ", "good") : span("no   ", "broken"),
    ];
    return rowsOf(flowed(lead, span(message), width));
  });
}

function placedRows(task: WhyView["tasks"][number], scene: Scene): readonly Row[] {
  const { name, node, revision, restarts, throttledPercent: throttled } = task;
  const state = shownState(task, scene.mirror);
  const where = ` on ${node}, ${ageText(task.createdAt, scene.nowMs)} old, revision ${revision}`;
  return [
    gap,
    row(markOf(state.mark), blank(1), bold(name), blank(2), said(state), quiet(where)),
    ...facts(
      [
        ["message", task.message === task.stopReason ? "" : task.message],
        ["started", task.reason],
        ["placement", task.placement],
        ["restarts", restarts === 0 ? "" : String(restarts)],
        ["throttled", throttled === undefined ? "" : `${throttled}% of the time, by its CPU limit`],
        ["stopped", task.stopReason],
      ],
      scene.width,
    ),
  ];
}
