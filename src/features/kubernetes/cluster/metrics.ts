// The resource metrics API, for `kubectl top` and k9s.

import type { MetricsView } from "../../../api/contract/index.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { type Clock, splitServiceKey, taskId } from "../../../lib/index.ts";
import { containersOf } from "../../../model/spec/index.ts";
import { templateOf } from "../../../model/state/index.ts";
import { nodeLabels } from "../../../model/state/scheduling/node-labels.ts";
import { kubeNodeName, type ObjectMeta } from "../object.ts";
import { kubeContainerName, podOfTask } from "../pods/find-task.ts";
import type { Resource, View } from "../resource.ts";
import { formatTime, parseTime } from "../time.ts";

export type ListMetrics = Handlers<"metrics">["listFigures"]["handle"];

type Deps = { readonly listMetrics: ListMetrics; readonly clock: Clock };
type Row = MetricsView["rows"][number];
type Describe = (row: Row, view: View) => { readonly metadata: ObjectMeta } | undefined;

/** As often as the nodes sample. */
const intervalSeconds = 10;

/** The latest usage of all tasks or nodes, while a kind follows it. */
export type MetricsFeed = {
  sample?: MetricsView;
  readonly follow: (onChange: () => void, signal: AbortSignal) => Promise<void>;
};

export function createMetricsFeed(
  { listMetrics, clock }: Deps,
  of: "tasks" | "nodes",
): MetricsFeed {
  const feed: MetricsFeed = {
    follow: async (onChange, signal) => {
      for (;;) {
        feed.sample = await listMetrics({
          params: {},
          query: { of },
          body: undefined,
          author: "",
          signal,
        });
        onChange();
        await clock.sleep(intervalSeconds * 1_000, { signal });
      }
    },
  };
  return feed;
}

export function createMetricsResources(deps: Deps): readonly Resource[] {
  return [
    createResource(deps, { kind: "PodMetrics", plural: "pods", isNamespaced: true }, describePod),
    createResource(
      deps,
      { kind: "NodeMetrics", plural: "nodes", isNamespaced: false },
      describeNode,
    ),
  ];
}

function createResource(
  deps: Deps,
  names: Pick<Resource, "kind" | "plural" | "isNamespaced">,
  describe: Describe,
): Resource {
  const feed = createMetricsFeed(deps, names.isNamespaced ? "tasks" : "nodes");
  const build = ({ rows, time }: MetricsView, view: View) => {
    const timestamp = formatTime(parseTime(time));
    const common = {
      apiVersion: "metrics.k8s.io/v1beta1",
      kind: names.kind,
      timestamp,
      window: `${intervalSeconds}s`,
    };
    return rows
      .filter(({ cpuMillis, memoryBytes }) => cpuMillis !== null && memoryBytes !== null)
      .flatMap((row) => describe(row, view) ?? [])
      .map((each) => ({
        ...common,
        ...each,
        metadata: { ...each.metadata, creationTimestamp: timestamp },
      }));
  };
  return {
    group: "metrics.k8s.io",
    version: "v1beta1",
    ...names,
    readOnlyReason: "the nodes measure it",
    derived: {
      groups: (view) => [
        {
          key: "",
          inputs: [feed.sample],
          build: () => (feed.sample ? build(feed.sample, view) : []),
        },
      ],
      follow: feed.follow,
    },
  };
}

function usageOf({ cpuMillis, memoryBytes }: Row) {
  return {
    cpu: `${Math.round((cpuMillis ?? 0) * 1_000)}u`,
    memory: `${Math.round((memoryBytes ?? 0) / 1024)}Ki`,
  };
}

/** Usage is measured for a whole task, and shown under the names of all its containers. */
function describePod(row: Row, view: View) {
  const task = view.state.tasks.get(taskId(row.taskId ?? ""));
  const template = task && templateOf(view.state, task);
  if (task === undefined || template === undefined) return undefined;
  const names = containersOf(template)
    .filter(({ role }) => role !== "init")
    .map(({ name }) => kubeContainerName(splitServiceKey(task.service).name, name));
  return {
    metadata: podOfTask(view, task),
    containers: [{ name: names.join("+"), usage: usageOf(row) }],
  };
}

function describeNode(row: Row, { state, observations }: View) {
  const node = state.nodes.values().find(({ name }) => row.object === `node/${name}`);
  if (node === undefined) return undefined;
  const labels = nodeLabels({ node, report: observations.reports.get(node.id) });
  return { metadata: { name: kubeNodeName(node.name), labels }, usage: usageOf(row) };
}
