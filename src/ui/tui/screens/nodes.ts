// The node list screen.

import type { LiveNode } from "../../../api/contract/index.ts";
import {
  describeNodeState,
  formatCoresCell,
  formatCpuUseCell,
  formatSizeCell,
  hasNodeProblem,
  listNodeLabels,
  type MetricsIndex,
  searchableText,
} from "../../model/index.ts";
import { loadBar } from "../glyphs.ts";
import { nodeKeyCommands } from "../key-commands.ts";
import { blank, type Line, phraseSpan, quiet, span, truncateName } from "../line.ts";
import { gap, type Row, row, type ScreenContent } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";
import { table } from "../table.ts";

type Load = {
  readonly bar: (width: number) => Line;
  readonly used: string;
  readonly reserved: string;
};

/** Shows both used and reserved amounts, since an idle node can be fully reserved. */
export function describeNodeLoad(
  { name, cpu, memory }: LiveNode,
  metrics: MetricsIndex,
): Readonly<Record<"cpu" | "memory", Load>> {
  const { cpuMillis, memoryBytes } = metrics.get(`node/${name}`) ?? {};
  const bar =
    (used: number | null | undefined, reserved: number, capacity: number) => (width: number) =>
      loadBar({ used: used ?? 0, reserved, capacity }, width);
  return {
    cpu: {
      bar: bar(cpuMillis, cpu.reservedMillis, cpu.capacityMillis),
      used: formatCpuUseCell(cpuMillis),
      reserved: `${formatCoresCell(cpu.reservedMillis)} of ${formatCoresCell(cpu.capacityMillis)}`,
    },
    memory: {
      bar: bar(memoryBytes, memory.reservedBytes, memory.capacityBytes),
      used: formatSizeCell(memoryBytes),
      reserved: `${memory.reservedBytes === 0 ? 0 : formatSizeCell(memory.reservedBytes)} of ${formatSizeCell(memory.capacityBytes)}`,
    },
  };
}

export function filterNodes({ screenState, mirror }: ScreenContext): readonly LiveNode[] {
  return screenState.filterItems(
    mirror.nodes.all,
    (node) => searchableText.node(node, mirror),
    (node) => hasNodeProblem(node, mirror),
  );
}

export function nodeRows(
  nodes: readonly LiveNode[],
  metrics: MetricsIndex,
  { mirror, screenState, width }: ScreenContext,
): readonly Row[] {
  const used = (what: "cpu" | "memory") => (node: LiveNode) => {
    const { bar, used: text } = describeNodeLoad(node, metrics)[what];
    return [...bar(width < 100 ? 6 : 12), span(text.padStart(5))];
  };
  const reserved = (what: "cpu" | "memory") => (node: LiveNode) => [
    span(describeNodeLoad(node, metrics)[what].reserved),
  ];
  return table(
    screenState.sortItems(nodes, ({ name }) => metrics.get(`node/${name}`)),
    {
      width,
      widths: screenState.widthsOf("nodes"),
      columns: [
        {
          heading: "  NODE",
          truncate: truncateName,
          cell: ({ name, role }) => [
            blank(2),
            span(name),
            quiet(role === "leader" ? " leader" : ""),
          ],
        },
        {
          heading: "STATE",
          minWidth: 10,
          cell: (node) => [phraseSpan(describeNodeState(node, mirror))],
        },
        {
          heading: "TASKS",
          dropOrder: 6,
          side: "right",
          cell: ({ tasks }) => [span(String(tasks))],
        },
        { heading: "CPU USED", cell: used("cpu") },
        { heading: "RESERVED", dropOrder: 5, side: "right", cell: reserved("cpu") },
        { heading: "MEMORY USED", cell: used("memory") },
        { heading: " RESERVED", dropOrder: 5, side: "right", cell: reserved("memory") },
        { heading: "ROLE", dropOrder: 3, cell: ({ role }) => [quiet(role)] },
        { heading: "ADDRESS", dropOrder: 2, cell: ({ address }) => [quiet(address)] },
        { heading: "VERSION", dropOrder: 1, cell: ({ version }) => [quiet(version)] },
        {
          heading: "LABELS",
          dropOrder: 0,
          minWidth: 16,
          cell: (node) => [quiet(listNodeLabels(node).join(" "))],
        },
      ],
      rowOptions: (node) => ({ key: `node ${node.id}`, commands: () => nodeKeyCommands(node) }),
    },
  );
}

export function nodesScreen(context: ScreenContext): ScreenContent {
  const shown = filterNodes(context);
  const rows = nodeRows(shown, context.screenState.feeds.metrics({ of: ["nodes"] }), context);
  return {
    rows: [...rows, gap, row(blank(2), span("█"), quiet(" used  ▒ reserved  · free"))],
    count: { shown: shown.length, all: context.mirror.nodes.all.length },
  };
}
