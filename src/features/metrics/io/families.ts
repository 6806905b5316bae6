// Defines the Prometheus metric families: name, help, labels and samples.

import type { NodeView, ServiceView } from "../../../api/contract/index.ts";
import type { ClusterFacts } from "../../../api/views/service-views.ts";
import { serviceKey, splitServiceKey } from "../../../lib/index.ts";
import {
  type NetworkBytes,
  type SeriesEntry,
  type TaskTotals,
  type TrafficRow,
  trafficOffsets,
} from "../../../lib/stats/index.ts";
import { namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import {
  phaseOf,
  type Source,
  sourcePhases,
} from "../../../model/state/automation/source-phase.ts";
import { type HostUsage, memberStatus } from "../../../model/state/index.ts";
import {
  isRolledBackAlone,
  listUnresolvedReleases,
} from "../../../model/state/releases/undone-releases.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import { type VolumeScrape, volumeFamilies } from "./volume-families.ts";

export type MetricLabels = Readonly<Record<string, string>>;

/** The inputs of one scrape. */
export type Scrape = VolumeScrape & {
  readonly facts: ClusterFacts;
  readonly node: NodeView;
  readonly host: HostUsage | undefined;
  readonly transferred: NetworkBytes | undefined;
  readonly isProxyUp: boolean;
  readonly process: {
    readonly cpuMs: number;
    readonly residentBytes: number;
    readonly startedAtMs: number;
  };
  readonly tasks: readonly {
    readonly labels: MetricLabels;
    readonly restarts: number;
    readonly totals: TaskTotals | undefined;
    readonly limits: { readonly cpuLimitMillis?: number; readonly memoryLimitBytes?: number };
  }[];
  readonly routes: readonly SeriesEntry<TrafficRow>[];
  /** Empty except on the leader, to avoid duplicating the series on every node. */
  readonly services: readonly ServiceView[];
  readonly sources: readonly Source[];
  readonly certificates: readonly { readonly host: string; readonly endsAtMs: number }[];
};

type Value = number | boolean | undefined;

export type MetricFamily = {
  /** A name that ends in `_total` is a counter, any other a gauge. */
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly string[];
  /** An undefined value produces no series. */
  readonly samples: (scrape: Scrape) => readonly (readonly [MetricLabels, Value])[];
};

const thousandths = (value: number | undefined) => (value === undefined ? value : value / 1_000);

function nodeFamily(name: string, help: string, value: (scrape: Scrape) => Value): MetricFamily {
  const samples: MetricFamily["samples"] = (scrape) => [
    [{ node: scrape.node.name }, value(scrape)],
  ];
  return { name, help, labelNames: ["node"], samples };
}

function taskFamily(
  name: string,
  help: string,
  value: (task: Scrape["tasks"][0]) => Value,
): MetricFamily {
  const labelNames = ["namespace", "service", "task", "id", "node"];
  return {
    name,
    help,
    labelNames,
    samples: ({ tasks }) => tasks.map((task) => [task.labels, value(task)]),
  };
}

function serviceFamily(
  name: string,
  help: string,
  value: (service: ServiceView, facts: ClusterFacts) => Value,
): MetricFamily {
  return {
    name,
    help: `${help} Exported by the leader only.`,
    labelNames: ["namespace", "service"],
    samples: ({ services, facts }) =>
      services.map((each) => [
        { namespace: each.namespace, service: each.name },
        value(each, facts),
      ]),
  };
}

function hasUpdateFailed({ namespace, name, pauseCause }: ServiceView, { state }: ClusterFacts) {
  const service = state.services.get(serviceKey(namespace, name));
  if (pauseCause === "failed" || (service && isRolledBackAlone(state, service))) return true;
  return listUnresolvedReleases(state, namespace).some((each) => each.failedService === name);
}

export const routeLabelNames = ["namespace", "service", "route", "node"];

export function routeLabels(
  { service, name }: SeriesEntry<TrafficRow>,
  { node }: Scrape,
): MetricLabels {
  const { namespace, name: own } = splitServiceKey(service);
  return { namespace, service: own, route: name, node: node.name };
}

const nodeFamilies: readonly MetricFamily[] = [
  {
    name: "skein_build_info",
    help: "Always 1, labelled with the daemon's version.",
    labelNames: ["node", "version"],
    samples: ({ node, facts }) => [[{ node: node.name, version: facts.version }, 1]],
  },
  nodeFamily("skein_node_cpu_capacity_cores", "CPUs of the node.", ({ node }) =>
    thousandths(node.cpu.capacityMillis || undefined),
  ),
  nodeFamily("skein_node_cpu_reserved_cores", "CPUs reserved by the node's tasks.", ({ node }) =>
    thousandths(node.cpu.reservedMillis),
  ),
  nodeFamily(
    "skein_node_cpu_used_cores",
    "CPUs used by all processes, averaged over 5 s.",
    (scrape) => thousandths(scrape.host?.cpuMillis),
  ),
  nodeFamily(
    "skein_node_memory_capacity_bytes",
    "Total memory of the node.",
    ({ node }) => node.memory.capacityBytes || undefined,
  ),
  nodeFamily(
    "skein_node_memory_reserved_bytes",
    "Memory reserved by the node's tasks.",
    ({ node }) => node.memory.reservedBytes,
  ),
  nodeFamily(
    "skein_node_memory_used_bytes",
    "Total memory minus available memory.",
    ({ host }) => host?.memoryBytes,
  ),
  nodeFamily(
    "skein_node_disk_capacity_bytes",
    "Size of the data directory's file system, excluding space reserved for root.",
    ({ host }) => host?.diskCapacityBytes,
  ),
  nodeFamily(
    "skein_node_disk_used_bytes",
    "Used space on the data directory's file system.",
    ({ host }) => host?.diskBytes,
  ),
  nodeFamily(
    "skein_node_network_receive_bytes_total",
    "Bytes received by the node's network interfaces.",
    ({ transferred }) => transferred?.receivedBytes,
  ),
  nodeFamily(
    "skein_node_network_transmit_bytes_total",
    "Bytes sent by the node's network interfaces.",
    ({ transferred }) => transferred?.sentBytes,
  ),
  nodeFamily(
    "skein_node_engine_up",
    "1 unless the container engine is unresponsive.",
    ({ facts }) => facts.observations.reports.get(facts.self)?.isEngineSilent !== true,
  ),
  nodeFamily(
    "skein_node_proxy_up",
    "1 while the daemon is connected to its proxy.",
    (each) => each.isProxyUp,
  ),
  nodeFamily(
    "skein_node_has_quorum",
    "1 while the node has a quorum, so that changes can be committed.",
    ({ facts }) => facts.log.hasQuorum,
  ),
  nodeFamily("skein_node_is_leader", "1 on the leader.", ({ node }) => node.role === "leader"),
  nodeFamily(
    "skein_node_certificate_expiry_timestamp_seconds",
    "Expiry time of the node's certificates.",
    ({ facts }) => thousandths(facts.certificateExpiresAtMs),
  ),
  nodeFamily("process_cpu_seconds_total", "CPU time of the daemon.", (scrape) =>
    thousandths(scrape.process.cpuMs),
  ),
  nodeFamily(
    "process_resident_memory_bytes",
    "Resident memory of the daemon.",
    (scrape) => scrape.process.residentBytes,
  ),
  nodeFamily("process_start_time_seconds", "Start time of the daemon.", (scrape) =>
    thousandths(scrape.process.startedAtMs),
  ),
];

const taskFamilies: readonly MetricFamily[] = [
  taskFamily(
    "skein_task_cpu_seconds_total",
    "CPU time of all the task's containers.",
    ({ totals }) => thousandths(totals?.cpuMs),
  ),
  taskFamily(
    "skein_task_cpu_throttled_seconds_total",
    "Time throttled by a CPU limit, summed over the CPUs.",
    ({ totals }) => thousandths(totals?.throttledMs),
  ),
  taskFamily(
    "skein_task_cpu_limit_cores",
    "CPU limit, if all the task's containers have one.",
    (task) => thousandths(task.limits.cpuLimitMillis),
  ),
  taskFamily(
    "skein_task_memory_working_set_bytes",
    "Memory in use, excluding the inactive file cache.",
    ({ totals }) => totals?.memoryBytes,
  ),
  taskFamily(
    "skein_task_memory_limit_bytes",
    "Memory limit, if all the task's containers have one.",
    ({ limits }) => limits.memoryLimitBytes,
  ),
  taskFamily(
    "skein_task_network_receive_bytes_total",
    "Bytes received, if the task has its own network namespace.",
    ({ totals }) => totals?.receivedBytes,
  ),
  taskFamily(
    "skein_task_network_transmit_bytes_total",
    "Bytes sent, if the task has its own network namespace.",
    ({ totals }) => totals?.sentBytes,
  ),
  taskFamily("skein_task_restarts_total", "Restarts of the task.", (task) => task.restarts),
];

const routeFamilies: readonly MetricFamily[] = [
  {
    name: "skein_http_requests_total",
    help: "Requests that entered the cluster at this node, by status class: 1xx to 5xx.",
    labelNames: [...routeLabelNames, "code"],
    samples: (scrape) =>
      scrape.routes.flatMap((route) =>
        [1, 2, 3, 4, 5].map((digit): [MetricLabels, Value] => [
          { ...routeLabels(route, scrape), code: `${digit}xx` },
          route.row[digit - 1],
        ]),
      ),
  },
  {
    name: "skein_http_broken_responses_total",
    help: "Responses with a status below 500 that the replica did not complete.",
    labelNames: routeLabelNames,
    samples: (scrape) =>
      scrape.routes.map((route) => [routeLabels(route, scrape), route.row[trafficOffsets.aborted]]),
  },
];

const clusterFamilies: readonly MetricFamily[] = [
  {
    name: "skein_cluster_nodes",
    help: "Nodes by status, as seen by this node: alive, suspect, failed or left.",
    labelNames: ["status"],
    samples: ({ facts: { state, observations } }) =>
      ["alive", "suspect", "failed", "left"].map((status) => [
        { status },
        [...state.nodes.keys()].filter((id) => memberStatus(observations, id) === status).length,
      ]),
  },
  {
    name: "skein_cluster_node_shutdown",
    help: "1 from a node's planned stop until it returns or is overdue. Exported by the leader only.",
    labelNames: ["node"],
    samples: ({ node: self, facts }) =>
      self.role === "leader"
        ? [...facts.state.nodes.values()].map((node) => [{ node: node.name }, isShuttingDown(node)])
        : [],
  },
  {
    name: "skein_cluster_voters",
    help: "Number of Raft voters.",
    labelNames: [],
    samples: ({ facts }) => [[{}, facts.log.voters.length]],
  },
  {
    name: "skein_cluster_voters_alive",
    help: "Voters that this node sees as alive.",
    labelNames: [],
    samples: ({ facts: { log, observations } }) => [
      [{}, log.voters.filter((id) => memberStatus(observations, id) === "alive").length],
    ],
  },
  serviceFamily(
    "skein_service_replicas_desired",
    "Desired number of tasks.",
    (each) => each.desired,
  ),
  serviceFamily(
    "skein_service_replicas_running",
    "Number of serving tasks.",
    (each) => each.running,
  ),
  serviceFamily("skein_service_revision", "Current revision.", (each) => each.revision),
  serviceFamily(
    "skein_service_update_failed",
    "1 while the last update is paused or rolled back because this service's new tasks failed.",
    hasUpdateFailed,
  ),
  {
    name: "skein_certificate_expiry_timestamp_seconds",
    help: "Expiry time of a host name's certificate. Exported by the leader only.",
    labelNames: ["host"],
    samples: ({ certificates }) =>
      certificates.map(({ host, endsAtMs }) => [{ host }, thousandths(endsAtMs)]),
  },
];

/** All families except the histogram. `docs/reference/metrics.md` is generated from them. */
export const metricFamilies: readonly MetricFamily[] = [
  ...nodeFamilies,
  ...taskFamilies,
  ...routeFamilies,
  ...clusterFamilies,
  {
    name: "skein_source_phase",
    help: "1 for the phase that a Git source is in. Exported by the leader only.",
    labelNames: ["namespace", "source", "phase"],
    samples: ({ sources, facts }) =>
      sources.flatMap((source) => {
        const current = phaseOf(facts.state, source);
        return sourcePhases.map(
          (phase) => [{ ...toSourceLabels(source), phase }, phase === current] as const,
        );
      }),
  },
  {
    name: "skein_source_sync_timestamp_seconds",
    help: "Time of the last successful sync of a Git source. Exported by the leader only.",
    labelNames: ["namespace", "source"],
    samples: ({ sources }) =>
      sources.map((source) => [toSourceLabels(source), thousandths(source.status?.synced?.atMs)]),
  },
  ...volumeFamilies,
];

/** A source that is named after its namespace has no `source` label, so its series stay the same. */
function toSourceLabels(source: Source): MetricLabels {
  const namespace = namespaceOfSource(source);
  return { namespace, ...(source.name !== namespace && { source: source.name }) };
}
