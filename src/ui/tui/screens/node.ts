// The detail screen of a node.

import type { LiveNode } from "../../../api/contract/index.ts";
import { describeNodeState, formatSizeCell, listNodeLabels } from "../../model/index.ts";
import { nodeKeyCommands } from "../key-commands.ts";
import { blank, bold, type Line, phraseSpan, quiet, span } from "../line.ts";
import { gap, propertyRows, row, type ScreenContent, section } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";
import { alertRows } from "./alerts.ts";
import { chartRows } from "./charts.ts";
import { recentEventRows } from "./events.ts";
import { describeNodeLoad } from "./nodes.ts";
import { splitLayout } from "./split-layout.ts";
import { taskRows } from "./tasks.ts";

export function nodeScreen(node: LiveNode, outer: ScreenContext): ScreenContent {
  const { mirror, screenState } = outer;
  const { id, name, role, address, version } = node;
  const object = `node/${name}`;
  const metrics = screenState.feeds.metrics({ of: ["tasks", "nodes"], node: name });
  const detail = screenState.feeds.polled(
    "node",
    (client, signal) => client.call("getNode", { params: { node: id }, signal }),
    { everyMs: 5_000, stamp: node.eligibility },
  )?.value;
  const main = (context: ScreenContext): ScreenContent => {
    const { rows, count } = taskRows(
      { services: [], tasks: mirror.tasksOn(name) },
      metrics,
      context,
    );
    const alerts = alertRows(mirror.alertsOf(object), context);
    const loads = describeNodeLoad(node, metrics);
    const load = ({ bar, used, reserved }: typeof loads.cpu): Line => [
      ...bar(20),
      span(`  ${used} used, ${reserved} reserved`),
    ];
    const { disk, runtime, platform, pending = [] } = detail ?? {};
    return {
      rows: [
        {
          ...row(
            bold(name),
            blank(2),
            phraseSpan(describeNodeState(node, mirror)),
            quiet(`  ${role}`),
          ),
          key: "node",
        },
        ...propertyRows(
          [
            ["CPU", load(loads.cpu)],
            ["memory", load(loads.memory)],
            [
              "disk",
              disk
                ? `${formatSizeCell(disk.usedBytes)} of ${formatSizeCell(disk.capacityBytes)} used`
                : "",
            ],
            ["address", address],
            ["version", [version, runtime, platform].filter(Boolean).join(", ")],
            ["labels", listNodeLabels(node).join(", ")],
            ...pending.map((reason) => ["drain", span(reason, "warning")] as const),
          ],
          context.width,
        ),
        ...(alerts.length > 0 ? [gap, ...alerts] : []),
        ...(rows.length > 0 ? [gap, ...rows] : []),
        ...chartRows(screenState.feeds.history(object), {
          width: context.width,
          now: metrics.get(object) ?? {},
        }),
      ],
      commands: nodeKeyCommands(node),
      count,
    };
  };
  return splitLayout(outer, main, (context) =>
    section("Recent events", recentEventRows(object, context)),
  );
}
