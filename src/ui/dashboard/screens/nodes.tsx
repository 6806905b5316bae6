// The node list screen, and the detail screen of one node.

import type { LiveNode, NodeDetail } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
import {
  describeNodeState,
  formatCoresCell,
  formatSizeCell,
  formatTaskCounts,
  hasNodeProblem,
  listNodeLabels,
  searchableText,
  type UiRoute,
} from "../../model/index.ts";
import { AlertList } from "../components/alert-list.tsx";
import { Actions, Heading, NotFound, useHasExisted } from "../components/heading.tsx";
import { MetricCharts, nodeCharts } from "../components/metric-charts.tsx";
import { NodeTable } from "../components/node-table.tsx";
import {
  Link,
  PolledResult,
  PropertyList,
  Section,
  StatusText,
  Time,
} from "../components/primitives.tsx";
import { RecentEvents } from "../components/recent-events.tsx";
import { filterAndSortRows, ListTools } from "../components/table.tsx";
import { SelectedLogsLink, TaskTable } from "../components/task-table.tsx";
import { useDashboard } from "../context.ts";
import { useDebounced, useLive, usePolled } from "../hooks.ts";

/** Each charted node costs a request every ten seconds. */
const maxCharted = 6;

export function NodesScreen() {
  const { live, metrics, uiState, isClusterWide } = useDashboard();
  const { mirror } = live;
  useLive(() => [mirror.nodes.all, mirror.alerts.all, mirror.isStale]);
  const nodes = filterAndSortRows(mirror.nodes.all, uiState.get(), {
    textOf: (node) => searchableText.node(node, mirror),
    hasProblem: (node) => hasNodeProblem(node, mirror),
    metricsFor: ({ name }) => metrics.get().get(`node/${name}`),
  });
  const charted = nodes.filter(({ status }) => status === "ready");
  const { leader, quorum } = mirror.cluster ?? {};
  return (
    <>
      <Heading
        title="Nodes"
        line={
          <>
            <span>{pluralize(mirror.nodes.all.length, "node")}</span>
            {!mirror.isStale && (
              <span>
                {quorum?.votersAlive} of {quorum?.voters} voters reachable
              </span>
            )}
            <span>{leader ? `leader ${leader}` : "no leader"}</span>
          </>
        }
      >
        <ListTools>
          {isClusterWide && (
            <Link to={{ kind: "doctor" }} class="button">
              Doctor
            </Link>
          )}
        </ListTools>
      </Heading>
      <AlertList alerts={mirror.alerts.all.filter(({ namespace }) => namespace === null)} />
      <NodeTable nodes={nodes} />
      {isClusterWide && !mirror.isStale && charted.length <= maxCharted && (
        <div class="multiples">
          {charted.map((node) => (
            <Section key={node.id} title={node.name}>
              <MetricCharts object={`node/${node.name}`} charts={nodeCharts(node)} />
            </Section>
          ))}
        </div>
      )}
    </>
  );
}

export function NodeScreen({
  route,
}: {
  readonly route: Extract<UiRoute, { readonly kind: "node" }>;
}) {
  const { live, isClusterWide } = useDashboard();
  const { mirror } = live;
  const { name } = route;
  const object = `node/${name}`;
  const [node, alerts, tasks] = useLive(() => [
    mirror.nodeNamed(name),
    mirror.alertsOf(object),
    mirror.tasksOn(name),
  ]);
  const detail = usePolled(
    (client, signal) => client.call("getNode", { params: { node: name }, signal }),
    [useDebounced(node)],
    10_000,
  );
  const hasExisted = useHasExisted(node);
  if (node === undefined)
    return <NotFound what={`node ${name}`} listRoute={{ kind: "nodes" }} hasExisted={hasExisted} />;
  const state = describeNodeState(node, mirror);
  const pending = detail?.value?.pending ?? [];
  return (
    <>
      <Heading
        breadcrumbs={[["Nodes", { kind: "nodes" }]]}
        title={name}
        line={
          <>
            <span>
              <i class={`dot ${state.tone}`} />
              <StatusText phrase={state} />
            </span>
            <span>{node.role}</span>
            <span>{formatTaskCounts(tasks, 0)}</span>
            <code>{node.address}</code>
          </>
        }
      >
        <Actions of={route} />
      </Heading>
      <AlertList alerts={alerts} />
      {isClusterWide && node.status === "ready" && (
        <MetricCharts object={object} charts={nodeCharts(node)} />
      )}
      <div class="columns">
        <div class="column">
          {pending.length > 0 && (
            <Section title="Why the drain is not finished">
              {pending.map((sentence) => (
                <p key={sentence}>{sentence}</p>
              ))}
            </Section>
          )}
          <Section
            title="Tasks"
            beside={
              <ListTools>
                <SelectedLogsLink />
              </ListTools>
            }
          >
            <TaskTable tasks={tasks} of="node" />
          </Section>
        </div>
        <div class="column">
          <Section title="Details">
            <PolledResult result={detail}>
              {(it) => <Details node={node} detail={it} />}
            </PolledResult>
          </Section>
          <RecentEvents object={object} isOwn={(event) => event.object === object} />
        </div>
      </div>
    </>
  );
}

function Details({ node, detail }: { readonly node: LiveNode; readonly detail: NodeDetail }) {
  const { cpu, memory } = node;
  const { disk, lastSeenAt } = detail;
  return (
    <PropertyList
      of={[
        [
          "CPUs",
          `${formatCoresCell(cpu.capacityMillis)}, ${formatCoresCell(cpu.reservedMillis)} reserved`,
        ],
        [
          "Memory",
          `${formatSizeCell(memory.capacityBytes)}, ${formatSizeCell(memory.reservedBytes)} reserved`,
        ],
        [
          "Disk",
          disk && `${formatSizeCell(disk.capacityBytes)}, ${formatSizeCell(disk.usedBytes)} used`,
        ],
        ["Labels", listNodeLabels(node).join(", ")],
        ["Version", node.version],
        ["Runtime", [detail.runtime, detail.platform].filter(Boolean).join(", ")],
        ["Replicates from", detail.feeder],
        ["Connectivity", detail.isDialOutOnly && "outbound connections only"],
        ["In this state since", node.status !== "ready" && lastSeenAt && <Time of={lastSeenAt} />],
        ["Joined", <Time key="joined" of={detail.admittedAt} />],
      ]}
    />
  );
}
