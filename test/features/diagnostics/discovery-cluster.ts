import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  type MemberStatus,
  maxClusterVersion,
  type NodeReport,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../../builders.ts";

/** A service spec, with the status of its task. Null means that it has no task. */
export type ServiceFixture = Partial<ServiceSpec> & {
  readonly status?: Partial<TaskStatus> | null;
};

/** Builds single-replica services on 80/tcp and 53/udp: `web` on n1, and all others on n2. */
export function discoveryCluster(
  services: Readonly<Record<string, ServiceFixture>>,
  n2: MemberStatus = "alive",
) {
  const all = Object.entries(services).map(([name, { status, ...rest }]) => {
    const spec = serviceSpec({ name, mode: { kind: "replicated", replicas: 1 }, ...rest });
    const placed = { id: taskId(name), service: serviceKey(spec.namespace, name) };
    return {
      spec,
      status,
      task: task({ ...placed, nodeId: nodeId(name === "web" ? "n1" : "n2") }),
    };
  });
  const running = all.filter(({ status }) => status !== null);
  const committed = applyAll(
    [{ kind: "put_services", specs: all.map(({ spec }) => spec), nowMs: 0 }],
    { ...clusterOf("n1", "n2"), rules: maxClusterVersion },
  );
  const reports = [...committed.nodes.keys()].map(
    (id): NodeReport => ({
      ...{
        nodeId: id,
        skeinVersion: "0.2.0",
        runtime: "docker",
        runtimeVersion: "1",
        httpPort: 80,
      },
      ...{ platform: { os: "linux", arch: "amd64" }, capacity: { cpuMillis: 1, memoryBytes: 1 } },
      ...{ routesIndex: 0, appliedIndex: 0 },
      tasks: running
        .filter((each) => each.task.nodeId === id)
        .map((each) => ({
          ...{ taskId: each.task.id, phase: "running", health: "none", restarts: 0, sinceMs: 0 },
          ...{ endpoints: [], hostPorts: [], message: "" },
          network: { address: "172.17.0.2", tcp: [80], udp: [53], hasNames: true },
          ...each.status,
        })),
    }),
  );
  return {
    self: nodeId("n1"),
    state: { ...committed, tasks: new Map(running.map((each) => [each.task.id, each.task])) },
    observations: {
      members: new Map(
        reports.map(({ nodeId: id }) => [id, { status: id === "n2" ? n2 : "alive", sinceMs: 0 }]),
      ),
      reports: new Map(reports.map((report) => [report.nodeId, report])),
    },
  };
}

export const withoutDiscovery: ServiceFixture = {
  status: { network: { address: "172.17.0.2", tcp: [80], udp: [] } },
};
export const discoveryOn = { way: "nftables", problems: [], isChosen: true } as const;
export const discoveryOff = {
  way: "off",
  reason: "ip is not installed",
  remedy: "apt-get install iproute2",
  problems: [],
  isChosen: false,
} as const;
