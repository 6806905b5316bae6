import { pluralize } from "../../../lib/index.ts";
import { firstService } from "../../model/index.ts";
import { bold, quiet, span } from "../line.ts";
import { leadsTo } from "../offers.ts";
import { gap, type Row, row, type Sheet, section } from "../sheet.ts";
import type { Scene } from "../visit.ts";
import { attentionRows } from "./attention.ts";
import { beside } from "./beside.ts";
import { briefRows } from "./events.ts";
import { keptMachines, machineRows } from "./machines.ts";
import { keptServices, serviceRows } from "./services.ts";

/** The overview screen: alerts, if there are any, then services, nodes and recent events. */
export function overviewSheet(whole: Scene): Sheet {
  const { mirror, visit } = whole;
  const figures = visit.feeds.figures({ of: ["services", "nodes"] });
  const main = (scene: Scene): Sheet => {
    const needs = visit.kept(mirror.attention.all, ({ object, cause }) => `${object} ${cause}`);
    const above = [...attentionRows(needs, scene), ...waitingRows(scene)];
    const { length } = mirror.services.all;
    const services = keptServices(mirror.services.all, figures, scene);
    const below =
      length === 0
        ? [row(span(`${firstService.text} `), bold(firstService.command))]
        : serviceRows(services, figures, scene);
    return {
      rows: [...above, ...(above.length > 0 ? [gap] : []), ...below],
      count: { shown: services.length, all: length },
    };
  };
  const side = (scene: Scene) => {
    const machines = keptMachines(scene);
    const isNarrowed = visit.filter !== "" || visit.isProblemsOnly;
    const events = isNarrowed ? [] : mirror.events.all.slice(0, scene.width < whole.width ? 40 : 8);
    return [
      ...(machines.length === 0 ? [] : [gap, ...machineRows(machines, figures, scene)]),
      ...section("Recent events", briefRows(events, scene)),
    ];
  };
  return beside(whole, main, side);
}

function waitingRows({ mirror }: Scene): readonly Row[] {
  const { length } = mirror.intents.all;
  if (length === 0) return [];
  const text = `▲ ${pluralize(length, "change")} queued`;
  return [
    {
      ...row(span(text, "warning"), quiet(`  ${mirror.intents.all[0]?.change}`)),
      key: "waiting",
      offers: () => [leadsTo("open", { kind: "waiting" })],
    },
  ];
}
