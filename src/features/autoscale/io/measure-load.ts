import type { Abortable, ReadableCell, ServiceKey } from "../../../lib/index.ts";
import {
  autoscaleOf,
  isInRange,
  isMetered,
  isServing,
  parseCidr,
  type Service,
  type TaskStatus,
  taskAddress,
  tasksOf,
} from "../../../model/state/index.ts";
import { scalesByMemory } from "../../../model/state/scaling.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ReadInboundConnections } from "../../../proxy/controller/open-connections.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";
import type { NodeLoadReport, ServiceLoadReport } from "../index.ts";
import type { UsageMeter } from "../usage-meter.ts";

type Sources = Pick<NodeContext, "state"> & {
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  readonly proxy: Pick<ProxyClient, "takeDemand">;
  readonly usage: UsageMeter;
  readonly readCallers: ReadInboundConnections;
};

/** Measures the load of autoscaled services on this node since the previous poll. */
export async function measureNodeLoad(
  sources: Sources,
  options: Abortable,
): Promise<NodeLoadReport> {
  const state = sources.state.get();
  const scaled = [...state.services].filter(([, service]) => autoscaleOf(service) !== undefined);
  // CPU time spent on startup is not load.
  const serving = Map.groupBy(
    sources.statuses.get().filter(isServing),
    ({ taskId }) => state.tasks.get(taskId)?.service,
  );
  const meteredTasks = (key: ServiceKey, { spec: { autoscale } }: Service) =>
    autoscale && (autoscale.cpuPercent !== undefined || scalesByMemory(autoscale))
      ? (serving.get(key) ?? [])
      : [];
  const usage = sources.usage.measure(
    scaled.flatMap(([key, service]) => meteredTasks(key, service)),
  );
  const demandOf = await fetchProxyDemand(sources, options);
  const report: NodeLoadReport = {};
  for (const [key, service] of scaled) {
    const used = meteredTasks(key, service).map(({ taskId }) => usage.get(taskId));
    const sum = (resource: "cpuMillis" | "memoryBytes") =>
      used.reduce((total, each) => total + (each?.[resource] ?? 0), 0);
    const load: ServiceLoadReport = {
      concurrency: 0,
      isUsed: false,
      cpuMillis: sum("cpuMillis"),
      ...(used.includes(undefined) && {
        missing: "its daemon can read neither the cgroups nor the processes of its tasks",
      }),
      ...(isMetered(service) && demandOf(key)),
    };
    if (used.length > 0 && service.spec.autoscale && scalesByMemory(service.spec.autoscale)) {
      load.memory = { bytes: sum("memoryBytes"), replicas: used.length };
      if (used.some((each) => each?.memoryBytes === undefined))
        load.missing ??= "its cgroups have no memory controller";
    }
    if (service.spec.autoscale?.min === 0)
      load.isUsed ||= await hasOpenConnections(sources, key, serving.get(key) ?? []);
    if (Object.values(load).some(Boolean)) report[key] = load;
  }
  return report;
}

async function fetchProxyDemand(
  { proxy }: Sources,
  options: Abortable,
): Promise<(service: ServiceKey) => Partial<ServiceLoadReport>> {
  try {
    const demand = await proxy.takeDemand(options);
    return (service) => demand[service] ?? { missing: "its proxy is not counting requests yet" };
  } catch {
    return () => ({ missing: "its proxy is not responding" });
  }
}

/** Asks the kernel for open connections: those that predate `x-autoscale` bypass the proxy. */
async function hasOpenConnections(
  sources: Sources,
  key: ServiceKey,
  serving: readonly TaskStatus[],
): Promise<boolean> {
  const state = sources.state.get();
  if (state.addresses === undefined) return false;
  const range = parseCidr(state.addresses.range);
  const isClient = ({ peer }: { readonly peer: string }) =>
    isInRange(range, peer) &&
    !tasksOf(state, key).some((task) => taskAddress(state, task) === peer);
  for (const { network } of serving) {
    if (network?.address === undefined || network.pid === undefined) continue;
    if ((await sources.readCallers(network.pid).catch(() => [])).some(isClient)) return true;
  }
  return false;
}
