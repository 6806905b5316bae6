// The table of nodes, with their status and their CPU and memory gauges.

import type { LiveNode } from "../../../api/contract/index.ts";
import {
  describeNodeState,
  formatCoresCell,
  formatCpuUseCell,
  formatSizeCell,
  isNodeReady,
  listNodeLabels,
  missingValue,
} from "../../model/index.ts";
import { useDashboard } from "../context.ts";
import { Link, StatusText } from "./primitives.tsx";
import { Table } from "./table.tsx";

export function NodeTable({ nodes }: { readonly nodes: readonly LiveNode[] }) {
  const { live, metrics } = useDashboard();
  const stateOf = (node: LiveNode) => describeNodeState(node, live.mirror);
  const metricsFor = ({ name }: LiveNode) => metrics.get().get(`node/${name}`);
  return (
    <div class="nodes">
      <Table
        label="Nodes"
        rows={nodes}
        depsOf={(node) => [metricsFor(node), stateOf(node).text, stateOf(node).tone]}
        columns={[
          {
            title: "Name",
            class: "name node",
            nameOf: ({ name }) => name,
            order: "name",
            cell: (node) => <NodeName node={node} />,
          },
          {
            title: "State",
            class: "word medium wrapped",
            cell: (node) => <StatusText phrase={stateOf(node)} />,
          },
          { title: "Role", class: "short wide quiet", cell: ({ role }) => role },
          { title: "Tasks", class: "numeric few", cell: ({ tasks }) => tasks },
          {
            title: "CPU",
            class: "load",
            order: "cpu",
            cell: (node) =>
              isNodeReady(node, live.mirror) ? (
                <Gauge
                  capacity={node.cpu.capacityMillis}
                  reserved={node.cpu.reservedMillis}
                  used={metricsFor(node)?.cpuMillis}
                  formats={[formatCpuUseCell, formatCoresCell]}
                />
              ) : (
                <>
                  <span class="narrow">
                    <StatusText phrase={stateOf(node)} />
                  </span>
                  <span class="medium">{missingValue}</span>
                </>
              ),
          },
          {
            title: "Memory",
            class: "load",
            order: "memory",
            cell: (node) =>
              isNodeReady(node, live.mirror) ? (
                <Gauge
                  capacity={node.memory.capacityBytes}
                  reserved={node.memory.reservedBytes}
                  used={metricsFor(node)?.memoryBytes}
                  formats={[formatSizeCell, formatSizeCell]}
                />
              ) : (
                missingValue
              ),
          },
          { title: "Address", class: "word apart wide quiet", cell: ({ address }) => address },
          {
            title: "Version",
            class: "short wide quiet",
            cell: ({ version }) => version || missingValue,
          },
          {
            title: "Labels",
            class: "word widest quiet",
            cell: (it) => listNodeLabels(it).join(", "),
          },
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

function NodeName({ node }: { readonly node: LiveNode }) {
  const { tone } = describeNodeState(node, useDashboard().live.mirror);
  const note = node.eligibility === "drain" ? "drain" : node.role === "leader" && "leader";
  return (
    <>
      <Link to={{ kind: "node", name: node.name }}>
        <i class={`dot ${tone}`} />
        {node.name}
      </Link>{" "}
      <span class="narrow quiet">{note}</span>
    </>
  );
}

type Format = (value: number | null | undefined) => string;

/** Shows both used and reserved amounts, since an idle node can be fully reserved. */
function Gauge(props: {
  readonly capacity: number;
  readonly reserved: number;
  readonly used: number | null | undefined;
  /** Formatters for the measured and for the configured amounts. */
  readonly formats: readonly [Format, Format];
}) {
  const { capacity, reserved, used, formats } = props;
  const share = (part: number) => `${Math.min(100, (100 * part) / (capacity || 1)).toFixed(1)}%`;
  const rest = `of ${formats[1](capacity)}, ${formats[1](reserved)} reserved`;
  return (
    <span class="gauge" title={`${formats[0](used)} ${rest}`}>
      <Bar used={share(used ?? 0)} reserved={share(reserved)} />
      <span class="used">{formats[0](used)}</span>
      <span class="quiet of">{rest}</span>
    </span>
  );
}

function Bar({ used, reserved }: { readonly used: string; readonly reserved: string }) {
  return <span class="bar" style={{ "--used-share": used, "--reserved-share": reserved }} />;
}
