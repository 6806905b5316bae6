// The detail screen of a node.

import type { LiveNode } from "../../../api/contract/index.ts";
import { machineState, sizeText } from "../../model/index.ts";
import { blank, bold, type Line, quiet, said, span } from "../line.ts";
import { offersOfMachine } from "../offers.ts";
import { facts, gap, row, type Sheet, section } from "../sheet.ts";
import type { Scene } from "../visit.ts";
import { attentionRows } from "./attention.ts";
import { beside } from "./beside.ts";
import { chartRows } from "./charts.ts";
import { latelyRows } from "./events.ts";
import { loadsOf } from "./machines.ts";
import { taskRows } from "./tasks.ts";

export function machineSheet(node: LiveNode, whole: Scene): Sheet {
  const { mirror, visit } = whole;
  const { id, name, role, address, version, labels } = node;
  const object = `node/${name}`;
  const figures = visit.feeds.figures({ of: ["tasks", "nodes"], node: name });
  const detail = visit.feeds.polled(
    "node",
    (client, signal) => client.call("getNode", { params: { node: id }, signal }),
    { everyMs: 5_000, stamp: node.eligibility },
  )?.value;
  const main = (scene: Scene): Sheet => {
    const { rows, count } = taskRows({ services: [], tasks: mirror.tasksOn(name) }, figures, scene);
    const needs = attentionRows(mirror.attentionOf(object), scene);
    const loads = loadsOf(node, figures);
    const load = ({ bar, used, reserved }: typeof loads.cpu): Line => [
      ...bar(20),
      span(`  ${used} used, ${reserved} reserved`),
    ];
    const { disk, runtime, platform, pending = [] } = detail ?? {};
    return {
      rows: [
        {
          ...row(bold(name), blank(2), said(machineState(node, mirror)), quiet(`  ${role}`)),
          key: "node",
        },
        ...facts(
          [
            ["CPU", load(loads.cpu)],
            ["memory", load(loads.memory)],
            [
              "disk",
              disk ? `${sizeText(disk.usedBytes)} of ${sizeText(disk.capacityBytes)} used` : "",
            ],
            ["address", address],
            ["version", [version, runtime, platform].filter(Boolean).join(", ")],
            [
              "labels",
              Object.entries(labels)
                .map((pair) => pair.join("="))
                .join(", "),
            ],
            ...pending.map((reason) => ["pending", span(reason, "warning")] as const),
          ],
          scene.width,
        ),
        ...(needs.length > 0 ? [gap, ...needs] : []),
        ...(rows.length > 0 ? [gap, ...rows] : []),
        ...chartRows(visit.feeds.history(object), {
          width: scene.width,
          now: figures.of(object) ?? {},
        }),
      ],
      offers: offersOfMachine(node),
      count,
    };
  };
  return beside(whole, main, (scene) => section("Recent events", latelyRows(object, scene)));
}
