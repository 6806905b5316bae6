// The node list screen.

import type { LiveNode } from "../../../api/contract/index.ts";
import {
  coresText,
  cpuUseText,
  type FigureIndex,
  isMachineTroubled,
  machineState,
  searched,
  sizeText,
} from "../../model/index.ts";
import { loadBar } from "../glyphs.ts";
import { blank, type Line, quiet, said, span } from "../line.ts";
import { offersOfMachine } from "../offers.ts";
import { gap, type Row, row, type Sheet } from "../sheet.ts";
import { table } from "../table.ts";
import type { Scene } from "../visit.ts";

type Load = {
  readonly bar: (width: number) => Line;
  readonly used: string;
  readonly reserved: string;
};

/** Shows both used and reserved amounts, since an idle node can be fully reserved. */
export function loadsOf(
  { name, cpu, memory }: LiveNode,
  figures: FigureIndex,
): Readonly<Record<"cpu" | "memory", Load>> {
  const { cpuMillis, memoryBytes } = figures.of(`node/${name}`) ?? {};
  const bar =
    (used: number | null | undefined, reserved: number, capacity: number) => (width: number) =>
      loadBar({ used: used ?? 0, reserved, capacity }, width);
  return {
    cpu: {
      bar: bar(cpuMillis, cpu.reservedMillis, cpu.capacityMillis),
      used: cpuUseText(cpuMillis),
      reserved: `${coresText(cpu.reservedMillis)} of ${coresText(cpu.capacityMillis)}`,
    },
    memory: {
      bar: bar(memoryBytes, memory.reservedBytes, memory.capacityBytes),
      used: sizeText(memoryBytes),
      reserved: `${memory.reservedBytes === 0 ? 0 : sizeText(memory.reservedBytes)} of ${sizeText(memory.capacityBytes)}`,
    },
  };
}

export function keptMachines({ visit, mirror }: Scene): readonly LiveNode[] {
  return visit.kept(
    mirror.nodes.all,
    (node) => searched.machine(node, mirror),
    (node) => isMachineTroubled(node, mirror),
  );
}

export function machineRows(
  nodes: readonly LiveNode[],
  figures: FigureIndex,
  { mirror, visit, width }: Scene,
): readonly Row[] {
  const used = (what: "cpu" | "memory") => (node: LiveNode) => {
    const { bar, used: text } = loadsOf(node, figures)[what];
    return [...bar(width < 100 ? 6 : 12), span(text.padStart(5))];
  };
  const reserved = (what: "cpu" | "memory") => (node: LiveNode) => [
    span(loadsOf(node, figures)[what].reserved),
  ];
  const labels = (node: LiveNode) => Object.entries(node.labels).map((pair) => pair.join("="));
  return table(
    visit.sorted(nodes, ({ name }) => figures.of(`node/${name}`)),
    {
      width,
      widths: visit.widthsOf("nodes"),
      columns: [
        {
          heading: "  NODE",
          cell: ({ name, role }) => [
            blank(2),
            span(name),
            quiet(role === "leader" ? " leader" : ""),
          ],
        },
        { heading: "STATE", least: 10, cell: (node) => [said(machineState(node, mirror))] },
        { heading: "TASKS", spare: 6, side: "right", cell: ({ tasks }) => [span(String(tasks))] },
        { heading: "CPU USED", cell: used("cpu") },
        { heading: "RESERVED", spare: 5, side: "right", cell: reserved("cpu") },
        { heading: "MEMORY USED", cell: used("memory") },
        { heading: " RESERVED", spare: 5, side: "right", cell: reserved("memory") },
        { heading: "ROLE", spare: 3, cell: ({ role }) => [quiet(role)] },
        { heading: "ADDRESS", spare: 2, cell: ({ address }) => [quiet(address)] },
        { heading: "VERSION", spare: 1, cell: ({ version }) => [quiet(version)] },
        { heading: "LABELS", spare: 0, least: 16, cell: (node) => [quiet(labels(node).join(" "))] },
      ],
      about: (node) => ({ key: `node ${node.id}`, offers: () => offersOfMachine(node) }),
    },
  );
}

export function machinesSheet(scene: Scene): Sheet {
  const shown = keptMachines(scene);
  const rows = machineRows(shown, scene.visit.feeds.figures({ of: ["nodes"] }), scene);
  return {
    rows: [...rows, gap, row(blank(2), span("█"), quiet(" used  ▒ reserved  · free"))],
    count: { shown: shown.length, all: scene.mirror.nodes.all.length },
  };
}
