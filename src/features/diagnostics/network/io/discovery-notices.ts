import { type ServiceKey, splitServiceKey } from "../../../../lib/index.ts";
import {
  areRevisionsEquivalent,
  compareText,
  memberStatus,
  nodeName,
  statusOf,
  type Task,
} from "../../../../model/state/index.ts";
import { describeServices, findPolicyDenial } from "../../../../proxy/discovery/index.ts";
import {
  describeDiscoveryBackend,
  findUnenforcedIsolation,
  joinTruncated,
  processRuntimeHint,
} from "./discovery-status.ts";
import type { ProbeContext } from "./reach-view.ts";

/**
 * Lists the containers of a namespace that need service discovery but lack it, with cause and
 * remedy.
 */
export async function findMissingDiscoveryNotices(
  context: ProbeContext,
  namespace: string,
): Promise<string[]> {
  const { state, observations, probeNode, signal } = context;
  const clients = findClientServices(state, namespace);
  const affected = clients.union(findReplicatedServices(state, namespace));
  const byNode = Map.groupBy(findTasksWithoutDiscovery(context, affected), ({ nodeId }) => nodeId);
  const probed = await Promise.all(
    [...byNode].map(async ([node, all]) => {
      const names = (await probeNode(node, { kind: "names" }, signal))?.names;
      const isProcess = observations.reports.get(node)?.runtime === "process";
      // Replicas rarely connect to each other, so they are listed only if a restart is enough.
      const isFixedByRestart = names?.way !== "off" && !isProcess;
      const tasks = all.filter(({ service }) => isFixedByRestart || clients.has(service));
      return { node: nodeName(state, node), tasks, isProcess, names };
    }),
  );
  const nodes = probed.filter(({ tasks }) => tasks.length > 0);
  const disabled = nodes.filter(({ names }) => names?.way === "off" && !names.isChosen);
  const byCause = Map.groupBy(disabled, ({ names }) => `${names?.reason} ${names?.remedy}`);
  const notices = [...byCause.values()].flatMap((group) => {
    const names = group[0]?.names;
    if (names === undefined) return [];
    const { message, remedy } = describeDiscoveryBackend(
      joinTruncated(group.map(({ node }) => node).sort()),
      names,
    );
    const services = listServiceKeys(group);
    const lines = [
      `containers of ${joinTruncated(services)} cannot resolve service names yet. ${message}`,
      remedy,
      `Then replace them: skein restart ${services.join(" ")}`,
    ];
    return lines.filter((line) => line !== "").join("\n    ");
  });
  const enabled = nodes.filter(({ names }) => names && names.way !== "off");
  const old = listServiceKeys(enabled);
  const processNote = enabled.some(({ isProcess }) => isProcess)
    ? `\n    ${processRuntimeHint}`
    : "";
  if (old.length === 0) return notices;
  return [
    ...notices,
    `containers of ${joinTruncated(old)} cannot resolve service names until they are replaced: they were created before their node had service discovery. To replace them now: skein restart ${old.join(" ")}${processNote}`,
  ];
}

/** Lists the nodes that run services of a namespace without enforcing their network policy. */
export async function findUnenforcedPolicyNotices(
  { state, observations, probeNode, signal }: ProbeContext,
  namespace: string,
): Promise<string[]> {
  // Such a node reports a warning, so the others need not be queried.
  const withWarnings = [...observations.reports.values()].filter(
    ({ nodeId, warnings }) =>
      warnings !== undefined && memberStatus(observations, nodeId) === "alive",
  );
  const notices = withWarnings.map(async ({ nodeId: self, runtime }) => {
    const names = (await probeNode(self, { kind: "names" }, signal))?.names;
    const texts = names
      ? findUnenforcedIsolation({ self, state, names, runtime }, `${namespace}/`).map(
          ({ message }) => message,
        )
      : [];
    return texts.map((text) => `${nodeName(state, self)}: ${text}`);
  });
  return (await Promise.all(notices)).flat();
}

function listServiceKeys(
  nodes: readonly { readonly tasks: readonly Task[] }[],
): readonly ServiceKey[] {
  const services = nodes.flatMap(({ tasks }) => tasks.map(({ service }) => service));
  return [...new Set(services)].sort(compareText);
}

/** Returns the services that may reach another service or have an `x-external` name. */
function findClientServices(
  state: ProbeContext["state"],
  namespace: string,
): ReadonlySet<ServiceKey> {
  const all = describeServices(state).filter(({ isRemoved }) => !isRemoved);
  return new Set(
    all
      .filter(({ key }) => splitServiceKey(key).namespace === namespace)
      .filter(
        (from) => from.externals || all.some((to) => to !== from && !findPolicyDenial(from, to)),
      )
      .map(({ key }) => key),
  );
}

function findReplicatedServices(
  state: ProbeContext["state"],
  namespace: string,
): ReadonlySet<ServiceKey> {
  const desiredTasks = state.tasks
    .values()
    .filter(({ desired, run }) => desired === "running" && run === undefined)
    .filter(({ service }) => splitServiceKey(service).namespace === namespace);
  const byService = Map.groupBy(desiredTasks, ({ service }) => service);
  return new Set([...byService].filter(([, tasks]) => tasks.length > 1).map(([key]) => key));
}

/** Excludes tasks that a rollout will replace anyway. */
function findTasksWithoutDiscovery(
  { state, observations }: ProbeContext,
  clients: ReadonlySet<ServiceKey>,
): readonly Task[] {
  return [...state.tasks.values()].filter((task) => {
    const service = state.services.get(task.service);
    if (service === undefined || !clients.has(task.service) || task.run !== undefined) return false;
    const network = statusOf(observations, task)?.network;
    const stays =
      task.desired === "running" &&
      areRevisionsEquivalent(service, task.revision, service.revision);
    return (
      stays && network && !network.hasNames && memberStatus(observations, task.nodeId) === "alive"
    );
  });
}
