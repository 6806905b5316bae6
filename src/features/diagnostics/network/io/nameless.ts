import { type ServiceKey, splitServiceKey } from "../../../../lib/index.ts";
import {
  compareText,
  isAlike,
  memberStatus,
  nodeName,
  statusOf,
  type Task,
} from "../../../../model/state/index.ts";
import { barrierBetween, describeServices } from "../../../../proxy/discovery/index.ts";
import { processesNeed, someOf, unenforced, wayWords } from "./own-names.ts";
import type { Inquiry } from "./reach-view.ts";

/**
 * Lists the containers of a namespace that need service discovery but lack it, with cause and
 * remedy.
 */
export async function namelessNotices(inquiry: Inquiry, namespace: string): Promise<string[]> {
  const { state, observations, visit, signal } = inquiry;
  const callers = callersIn(state, namespace);
  const concerned = callers.union(replicatedIn(state, namespace));
  const byNode = Map.groupBy(namelessTasks(inquiry, concerned), ({ nodeId }) => nodeId);
  const visited = await Promise.all(
    [...byNode].map(async ([node, all]) => {
      const names = (await visit(node, { kind: "names" }, signal))?.names;
      const isProcess = observations.reports.get(node)?.runtime === "process";
      // Replicas rarely connect to each other, so they are listed only if a restart is enough.
      const isEasy = names?.way !== "off" && !isProcess;
      const tasks = all.filter(({ service }) => isEasy || callers.has(service));
      return { node: nodeName(state, node), tasks, isProcess, names };
    }),
  );
  const machines = visited.filter(({ tasks }) => tasks.length > 0);
  const off = machines.filter(({ names }) => names?.way === "off" && !names.isChosen);
  const alike = Map.groupBy(off, ({ names }) => `${names?.reason} ${names?.remedy}`);
  const notices = [...alike.values()].flatMap((group) => {
    const names = group[0]?.names;
    if (names === undefined) return [];
    const { message, remedy } = wayWords(someOf(group.map(({ node }) => node).sort()), names);
    const services = servicesOf(group);
    const lines = [
      `containers of ${someOf(services)} cannot resolve service names yet. ${message}`,
      remedy,
      `Then replace them: skein restart ${services.join(" ")}`,
    ];
    return lines.filter((line) => line !== "").join("\n    ");
  });
  const on = machines.filter(({ names }) => names && names.way !== "off");
  const old = servicesOf(on);
  const unless = on.some(({ isProcess }) => isProcess) ? `\n    ${processesNeed}` : "";
  if (old.length === 0) return notices;
  return [
    ...notices,
    `containers of ${someOf(old)} cannot resolve service names until they are replaced: they were created before their node had service discovery. To replace them now: skein restart ${old.join(" ")}${unless}`,
  ];
}

/** Lists the nodes that run services of a namespace without enforcing their network policy. */
export async function unenforcedNotices(
  { state, observations, visit, signal }: Inquiry,
  namespace: string,
): Promise<string[]> {
  // Such a node reports a warning, so the others need not be queried.
  const doubtful = [...observations.reports.values()].filter(
    ({ nodeId, warnings }) =>
      warnings !== undefined && memberStatus(observations, nodeId) === "alive",
  );
  const notices = doubtful.map(async ({ nodeId: self, runtime }) => {
    const names = (await visit(self, { kind: "names" }, signal))?.names;
    const texts = names
      ? unenforced({ self, state, names, runtime }, `${namespace}/`).map(({ message }) => message)
      : [];
    return texts.map((text) => `${nodeName(state, self)}: ${text}`);
  });
  return (await Promise.all(notices)).flat();
}

function servicesOf(
  machines: readonly { readonly tasks: readonly Task[] }[],
): readonly ServiceKey[] {
  const services = machines.flatMap(({ tasks }) => tasks.map(({ service }) => service));
  return [...new Set(services)].sort(compareText);
}

/** Returns the services that may reach another service or have an `x-external` name. */
function callersIn(state: Inquiry["state"], namespace: string): ReadonlySet<ServiceKey> {
  const all = describeServices(state).filter(({ isRemoved }) => !isRemoved);
  return new Set(
    all
      .filter(({ key }) => splitServiceKey(key).namespace === namespace)
      .filter(
        (from) => from.externals || all.some((to) => to !== from && !barrierBetween(from, to)),
      )
      .map(({ key }) => key),
  );
}

function replicatedIn(state: Inquiry["state"], namespace: string): ReadonlySet<ServiceKey> {
  const wanted = state.tasks
    .values()
    .filter(({ desired, run }) => desired === "running" && run === undefined)
    .filter(({ service }) => splitServiceKey(service).namespace === namespace);
  const byService = Map.groupBy(wanted, ({ service }) => service);
  return new Set([...byService].filter(([, tasks]) => tasks.length > 1).map(([key]) => key));
}

/** Excludes tasks that a rollout will replace anyway. */
function namelessTasks(
  { state, observations }: Inquiry,
  callers: ReadonlySet<ServiceKey>,
): readonly Task[] {
  return [...state.tasks.values()].filter((task) => {
    const service = state.services.get(task.service);
    if (service === undefined || !callers.has(task.service) || task.run !== undefined) return false;
    const network = statusOf(observations, task)?.network;
    const stays = task.desired === "running" && isAlike(service, task.revision, service.revision);
    return (
      stays && network && !network.hasNames && memberStatus(observations, task.nodeId) === "alive"
    );
  });
}
