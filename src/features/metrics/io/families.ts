import type { NodeView, ServiceView } from "../../../api/contract/index.ts";
import type { Facts } from "../../../api/views/views-of-state.ts";
import { splitServiceKey } from "../../../lib/index.ts";
import {
  type Entry,
  type TaskTotals,
  type Traffic,
  type Transferred,
  trafficAt,
} from "../../../lib/stats/index.ts";
import { type MachineUsage, memberStatus } from "../../../model/state/index.ts";

export type Labels = Readonly<Record<string, string>>;

/** What one scrape is made of. */
export type Scrape = {
  readonly facts: Facts;
  readonly node: NodeView;
  readonly machine: MachineUsage | undefined;
  readonly transferred: Transferred | undefined;
  readonly isProxyUp: boolean;
  readonly process: {
    readonly cpuMs: number;
    readonly residentBytes: number;
    readonly startedAtMs: number;
  };
  readonly tasks: readonly {
    readonly labels: Labels;
    readonly restarts: number;
    readonly totals: TaskTotals | undefined;
    readonly limits: { readonly cpuLimitMillis?: number; readonly memoryLimitBytes?: number };
  }[];
  readonly routes: readonly Entry<Traffic>[];
  /** Empty on all but the leader: the same from every machine would be as many times the series. */
  readonly services: readonly ServiceView[];
  readonly certificates: readonly { readonly host: string; readonly endsAtMs: number }[];
};

type Value = number | boolean | undefined;

export type Family = {
  /** One that ends in `_total` is a counter, any other a gauge. */
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly string[];
  /** Where a value is undefined there is no series. */
  readonly samples: (scrape: Scrape) => readonly (readonly [Labels, Value])[];
};

const thousandths = (value: number | undefined) => (value === undefined ? value : value / 1_000);

function ofMachine(name: string, help: string, value: (scrape: Scrape) => Value): Family {
  const samples: Family["samples"] = (scrape) => [[{ node: scrape.node.name }, value(scrape)]];
  return { name, help, labelNames: ["node"], samples };
}

function ofTasks(name: string, help: string, value: (task: Scrape["tasks"][0]) => Value): Family {
  const labelNames = ["namespace", "service", "task", "id", "node"];
  return {
    ...{ name, help, labelNames },
    samples: ({ tasks }) => tasks.map((task) => [task.labels, value(task)]),
  };
}

function ofServices(name: string, help: string, value: (service: ServiceView) => Value): Family {
  return {
    ...{ name, help: `${help} Told by the leader alone.`, labelNames: ["namespace", "service"] },
    samples: ({ services }) =>
      services.map((each) => [{ namespace: each.namespace, service: each.name }, value(each)]),
  };
}

export const routeLabelNames = ["namespace", "service", "route", "node"];

export function routeLabels({ service, name }: Entry<Traffic>, { node }: Scrape): Labels {
  const { namespace, name: own } = splitServiceKey(service);
  return { namespace, service: own, route: name, node: node.name };
}

const ofMachines: readonly Family[] = [
  {
    name: "skein_build_info",
    help: "Always 1; its label is the version of the daemon.",
    labelNames: ["node", "version"],
    samples: ({ node, facts }) => [[{ node: node.name, version: facts.version }, 1]],
  },
  ofMachine("skein_node_cpu_capacity_cores", "CPUs that the machine has.", ({ node }) =>
    thousandths(node.cpu.capacityMillis || undefined),
  ),
  ofMachine("skein_node_cpu_reserved_cores", "CPUs that its tasks have reserved.", ({ node }) =>
    thousandths(node.cpu.reservedMillis),
  ),
  ofMachine("skein_node_cpu_used_cores", "CPUs that were busy over 5 s, with anything.", (scrape) =>
    thousandths(scrape.machine?.cpuMillis),
  ),
  ofMachine(
    "skein_node_memory_capacity_bytes",
    "Memory that the machine has.",
    ({ node }) => node.memory.capacityBytes || undefined,
  ),
  ofMachine(
    "skein_node_memory_reserved_bytes",
    "Memory that its tasks have reserved.",
    ({ node }) => node.memory.reservedBytes,
  ),
  ofMachine(
    "skein_node_memory_used_bytes",
    "Memory that is not available, whoever has it.",
    ({ machine }) => machine?.memoryBytes,
  ),
  ofMachine(
    "skein_node_disk_capacity_bytes",
    "Size of the file system that holds the daemon's data, less what is kept for root.",
    ({ machine }) => machine?.diskCapacityBytes,
  ),
  ofMachine(
    "skein_node_disk_used_bytes",
    "What is taken of that file system.",
    ({ machine }) => machine?.diskBytes,
  ),
  ofMachine(
    "skein_node_network_receive_bytes_total",
    "Received by the machine's network cards.",
    ({ transferred }) => transferred?.receivedBytes,
  ),
  ofMachine(
    "skein_node_network_transmit_bytes_total",
    "Sent by the machine's network cards.",
    ({ transferred }) => transferred?.sentBytes,
  ),
  ofMachine(
    "skein_node_engine_up",
    "1 unless its container engine has stopped answering.",
    ({ facts }) => facts.observations.reports.get(facts.self)?.isEngineSilent !== true,
  ),
  ofMachine("skein_node_proxy_up", "1 while the daemon has its proxy.", (each) => each.isProxyUp),
  ofMachine(
    "skein_node_has_quorum",
    "1 while the machine hears of a leader, so that changes can be made.",
    ({ facts }) => facts.log.hasQuorum,
  ),
  ofMachine("skein_node_is_leader", "1 on the leader.", ({ node }) => node.role === "leader"),
  ofMachine(
    "skein_node_certificate_expiry_timestamp_seconds",
    "When the certificates end that make it a member.",
    ({ facts }) => thousandths(facts.certificateExpiresAtMs),
  ),
  ofMachine("process_cpu_seconds_total", "CPU time of the daemon.", (scrape) =>
    thousandths(scrape.process.cpuMs),
  ),
  ofMachine(
    "process_resident_memory_bytes",
    "Resident memory of the daemon.",
    (scrape) => scrape.process.residentBytes,
  ),
  ofMachine("process_start_time_seconds", "When the daemon started.", (scrape) =>
    thousandths(scrape.process.startedAtMs),
  ),
];

const ofOwnTasks: readonly Family[] = [
  ofTasks("skein_task_cpu_seconds_total", "CPU time of all its containers.", ({ totals }) =>
    thousandths(totals?.cpuMs),
  ),
  ofTasks(
    "skein_task_cpu_throttled_seconds_total",
    "For how long a CPU limit held it back, summed over the CPUs.",
    ({ totals }) => thousandths(totals?.throttledMs),
  ),
  ofTasks("skein_task_cpu_limit_cores", "Its limit, where all its containers have one.", (task) =>
    thousandths(task.limits.cpuLimitMillis),
  ),
  ofTasks(
    "skein_task_memory_working_set_bytes",
    "Memory in use, without the inactive cache of files.",
    ({ totals }) => totals?.memoryBytes,
  ),
  ofTasks(
    "skein_task_memory_limit_bytes",
    "Its limit, where all its containers have one.",
    ({ limits }) => limits.memoryLimitBytes,
  ),
  ofTasks(
    "skein_task_network_receive_bytes_total",
    "Received, where it has a network of its own.",
    ({ totals }) => totals?.receivedBytes,
  ),
  ofTasks(
    "skein_task_network_transmit_bytes_total",
    "Sent, where it has a network of its own.",
    ({ totals }) => totals?.sentBytes,
  ),
  ofTasks("skein_task_restarts_total", "How often it was started again.", (task) => task.restarts),
];

const ofRoutes: readonly Family[] = [
  {
    name: "skein_http_requests_total",
    help: "Requests that entered the cluster at this machine, by the class of their status: 1xx to 5xx.",
    labelNames: [...routeLabelNames, "code"],
    samples: (scrape) =>
      scrape.routes.flatMap((route) =>
        [1, 2, 3, 4, 5].map((digit): [Labels, Value] => [
          { ...routeLabels(route, scrape), code: `${digit}xx` },
          route.row[digit - 1],
        ]),
      ),
  },
  {
    name: "skein_http_broken_responses_total",
    help: "Answers that began with a status below 500, and that the replica did not finish.",
    labelNames: routeLabelNames,
    samples: (scrape) =>
      scrape.routes.map((route) => [routeLabels(route, scrape), route.row[trafficAt.broken]]),
  },
];

const ofCluster: readonly Family[] = [
  {
    name: "skein_cluster_nodes",
    help: "Machines as this one sees them: alive, suspect, failed or left.",
    labelNames: ["status"],
    samples: ({ facts: { state, observations } }) =>
      ["alive", "suspect", "failed", "left"].map((status) => [
        { status },
        [...state.nodes.keys()].filter((id) => memberStatus(observations, id) === status).length,
      ]),
  },
  {
    name: "skein_cluster_voters",
    help: "Machines that vote.",
    labelNames: [],
    samples: ({ facts }) => [[{}, facts.log.voters.length]],
  },
  {
    name: "skein_cluster_voters_alive",
    help: "Those of them that this machine sees alive.",
    labelNames: [],
    samples: ({ facts: { log, observations } }) => [
      [{}, log.voters.filter((id) => memberStatus(observations, id) === "alive").length],
    ],
  },
  ofServices("skein_service_replicas_desired", "Tasks that should run.", (each) => each.desired),
  ofServices("skein_service_replicas_running", "Tasks that serve.", (each) => each.running),
  ofServices("skein_service_revision", "Its newest revision.", (each) => each.revision),
  ofServices(
    "skein_service_update_failed",
    "1 while its last update stands paused or rolled back because new tasks failed.",
    ({ rollout, pauseCause }) => rollout === "rolled_back" || pauseCause === "failed",
  ),
  {
    name: "skein_certificate_expiry_timestamp_seconds",
    help: "When the certificate of a host name ends. Told by the leader alone.",
    labelNames: ["host"],
    samples: ({ certificates }) =>
      certificates.map(({ host, endsAtMs }) => [{ host }, thousandths(endsAtMs)]),
  },
];

/** All but the histogram. `docs/reference/metrics.md` is written from this. */
export const families: readonly Family[] = [
  ...ofMachines,
  ...ofOwnTasks,
  ...ofRoutes,
  ...ofCluster,
];
