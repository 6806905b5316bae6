import { pluralize } from "../../../lib/index.ts";
import { firstServiceHint } from "../../model/index.ts";
import { navigateCommand } from "../key-commands.ts";
import { bold, quiet, span } from "../line.ts";
import { gap, type Row, row, type ScreenContent, section } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";
import { alertRows } from "./alerts.ts";
import { briefEventRows } from "./events.ts";
import { filterNodes, nodeRows } from "./nodes.ts";
import { filterServices, serviceRows } from "./services.ts";
import { splitLayout } from "./split-layout.ts";

/** The overview screen: alerts, if there are any, then services, nodes and recent events. */
export function overviewScreen(outer: ScreenContext): ScreenContent {
  const { mirror, screenState } = outer;
  const metrics = screenState.feeds.metrics({ of: ["services", "nodes"] });
  const main = (context: ScreenContext): ScreenContent => {
    const alerts = screenState.filterItems(
      mirror.alerts.all,
      ({ object, cause }) => `${object} ${cause}`,
    );
    const above = [...alertRows(alerts, context), ...queueRows(context)];
    const { length } = mirror.services.all;
    const services = filterServices(mirror.services.all, metrics, context);
    const below =
      length === 0
        ? [
            row(
              span(`${firstServiceHint.text} `),
              bold(context.qualifyCommands(firstServiceHint.command)),
            ),
          ]
        : serviceRows(services, metrics, context);
    return {
      rows: [...above, ...(above.length > 0 ? [gap] : []), ...below],
      count: { shown: services.length, all: length },
    };
  };
  const side = (context: ScreenContext) => {
    const nodes = filterNodes(context);
    const isFiltered = screenState.filter !== "" || screenState.isProblemsOnly;
    const events = isFiltered
      ? []
      : mirror.events.all.slice(0, context.width < outer.width ? 40 : 8);
    return [
      ...(nodes.length === 0 ? [] : [gap, ...nodeRows(nodes, metrics, context)]),
      ...section("Recent events", briefEventRows(events, context)),
    ];
  };
  return splitLayout(outer, main, side);
}

function queueRows({ mirror }: ScreenContext): readonly Row[] {
  const { length } = mirror.queuedChanges.all;
  if (length === 0) return [];
  const text = `▲ ${pluralize(length, "change")} queued`;
  return [
    {
      ...row(span(text, "warning"), quiet(`  ${mirror.queuedChanges.all[0]?.change}`)),
      key: "queue",
      commands: () => [navigateCommand("open", { kind: "queue" })],
    },
  ];
}
