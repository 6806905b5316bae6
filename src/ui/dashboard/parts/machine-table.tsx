// The table of nodes, with their status and their CPU and memory gauges.

import type { LiveNode } from "../../../api/contract/index.ts";
import { coresText, cpuUseText, machineState, sizeText, unknown } from "../../model/index.ts";
import { usePage } from "../page.ts";
import { Link, Said } from "./bits.tsx";
import { Table } from "./table.tsx";

export function MachineTable({ nodes }: { readonly nodes: readonly LiveNode[] }) {
  const { live, figures } = usePage();
  const stateOf = (node: LiveNode) => machineState(node, live.mirror);
  const figuresOf = ({ name }: LiveNode) => figures.get().of(`node/${name}`);
  return (
    <div class="nodes">
      <Table
        label="Nodes"
        rows={nodes}
        besideOf={(node) => [figuresOf(node), live.mirror.attentionOf(`node/${node.name}`)]}
        columns={[
          { title: "Name", class: "short", order: "name", cell: (node) => <Named node={node} /> },
          {
            ...{ title: "State", class: "word medium" },
            cell: (node) => <Said phrase={stateOf(node)} />,
          },
          { title: "Role", class: "short wide quiet", cell: ({ role }) => role },
          { title: "Tasks", class: "numeric few", cell: ({ tasks }) => tasks },
          {
            ...{ title: "CPU", class: "load", order: "cpu" },
            cell: (node) =>
              node.status === "ready" ? (
                <Load
                  all={node.cpu.capacityMillis}
                  reserved={node.cpu.reservedMillis}
                  used={figuresOf(node)?.cpuMillis}
                  texts={[cpuUseText, coresText]}
                />
              ) : (
                <>
                  <span class="narrow">
                    <Said phrase={stateOf(node)} />
                  </span>
                  <span class="medium">{unknown}</span>
                </>
              ),
          },
          {
            ...{ title: "Memory", class: "load", order: "memory" },
            cell: (node) =>
              node.status === "ready" ? (
                <Load
                  all={node.memory.capacityBytes}
                  reserved={node.memory.reservedBytes}
                  used={figuresOf(node)?.memoryBytes}
                  texts={[sizeText, sizeText]}
                />
              ) : (
                unknown
              ),
          },
          { title: "Address", class: "word apart wide quiet", cell: ({ address }) => address },
          {
            title: "Version",
            class: "short wide quiet",
            cell: ({ version }) => version || unknown,
          },
          { title: "Labels", class: "word widest quiet", cell: labelsText },
        ]}
      />
      <ul class="legend" aria-label="Gauge legend">
        <li>
          <Bar used="60%" reserved="0" /> in use
        </li>
        <li>
          <Bar used="0" reserved="60%" /> reserved
        </li>
      </ul>
    </div>
  );
}

export function labelsText({ labels }: LiveNode): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(", ");
}

function Named({ node }: { readonly node: LiveNode }) {
  const { tone } = machineState(node, usePage().live.mirror);
  const note = node.eligibility === "drain" ? "drain" : node.role === "leader" && "leader";
  return (
    <>
      <Link to={{ kind: "machine", name: node.name }}>
        <i class={`dot ${tone}`} />
        {node.name}
      </Link>{" "}
      <span class="narrow quiet">{note}</span>
    </>
  );
}

type Format = (figure: number | null | undefined) => string;

/** Shows both used and reserved amounts, since an idle node can be fully reserved. */
function Load(props: {
  readonly all: number;
  readonly reserved: number;
  readonly used: number | null | undefined;
  /** Formatters for the measured and for the configured amounts. */
  readonly texts: readonly [Format, Format];
}) {
  const { all, reserved, used, texts } = props;
  const share = (part: number) => `${Math.min(100, (100 * part) / (all || 1)).toFixed(1)}%`;
  const rest = `of ${texts[1](all)}, ${texts[1](reserved)} reserved`;
  return (
    <span class="gauge" title={`${texts[0](used)} ${rest}`}>
      <Bar used={share(used ?? 0)} reserved={share(reserved)} />
      <span class="used">{texts[0](used)}</span>
      <span class="quiet of">{rest}</span>
    </span>
  );
}

function Bar({ used, reserved }: { readonly used: string; readonly reserved: string }) {
  return <span class="bar" style={{ "--used-share": used, "--reserved-share": reserved }} />;
}
