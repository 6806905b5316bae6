// Finds the services that the loss of one node would stop, and says what ties each to that node.

import type { Advice } from "../../../api/contract/index.ts";
import type { ClusterFacts } from "../../../api/views/service-views.ts";
import type { NodeId } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import {
  compareText,
  describeData,
  findLocation,
  findUnmetConstraint,
  nodeName,
  type StorageMount,
  serviceKeyOf,
  storageOfTask,
  type Task,
  tasksOf,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { failoverProblem } from "../../../scheduler/index.ts";

type Facts = Pick<ClusterFacts, "state" | "observations">;

/** A service whose tasks are all on one node. */
type Concentrated = {
  readonly spec: ServiceSpec;
  readonly tasks: readonly Task[];
  readonly node: NodeId;
};

/** Why a service cannot start on another node, as a clause, and what changes that. */
type Tie = { readonly cause: string; readonly remedy: string };

const check = "node_loss";

export function findSinglePointsOfFailure(facts: Facts): readonly Advice[] {
  const advice: Advice[] = [];
  const scalable: ServiceSpec[] = [];
  for (const service of listConcentrated(facts)) {
    const { spec, tasks, node } = service;
    const data = listLocalData(facts, service);
    const tie = findDataTie(facts, data) ?? findConstraintTie(facts, service);
    const subject = `${serviceKeyOf(spec)} stops if ${nodeName(facts.state, node)} is lost`;
    if (tie !== undefined) {
      advice.push({ check, message: `${subject}: ${tie.cause}.`, remedy: tie.remedy });
      continue;
    }
    // These fail over, and must not run twice.
    if (data.length > 0 || spec.failover?.isFenced) continue;
    const remedy = suggestOtherThanScaling(service);
    if (remedy === undefined) scalable.push(spec);
    else {
      const cause = tasks.length === 1 ? "it has one replica" : "all its replicas run there";
      advice.push({ check, message: `${subject}: ${cause}.`, remedy });
    }
  }
  return [...advice, ...adviseScaling(scalable)];
}

/** Leaves out jobs, and services that are stopped or scaled to zero. */
function listConcentrated({ state }: Facts): readonly Concentrated[] {
  const found: Concentrated[] = [];
  for (const [key, { spec }] of state.services) {
    if (spec.mode.kind !== "replicated" && spec.mode.kind !== "global") continue;
    const tasks = tasksOf(state, key).filter(
      ({ desired, result }) => desired === "running" && result === undefined,
    );
    const [node, otherNode] = new Set(tasks.map(({ nodeId }) => nodeId));
    if (node !== undefined && otherNode === undefined) found.push({ spec, tasks, node });
  }
  return found.sort((a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)));
}

function listLocalData({ state }: Facts, { tasks, node }: Concentrated): readonly StorageMount[] {
  return tasks
    .flatMap((task) => storageOfTask(state, task))
    .filter((mount) => findLocation(state, mount, node) !== undefined);
}

function findDataTie(facts: Facts, data: readonly StorageMount[]): Tie | undefined {
  for (const mount of data) {
    const group = groupOfVolume(facts.state, mount.name);
    if (group === undefined || group.policy.copies.count === 1) {
      const cause = `no other node has ${describeData(mount.name)}`;
      return { cause, remedy: suggestStandby(mount) };
    }
    // The problem may quote a node's error, which viewers must not read.
    if (failoverProblem(facts, group) !== undefined) {
      const cause = `volume ${mount.name} would not fail over by itself`;
      return { cause, remedy: "For the cause: skein status" };
    }
  }
  return undefined;
}

function suggestStandby({ kind, binding }: StorageMount): string {
  if (kind !== "volume")
    return "Keep the data in a named volume with `x-copies: 2`, and deploy again: skein up";
  if (binding === undefined)
    return "Give the volume a standby with `x-copies: 2`, and deploy again: skein up";
  return `Give the volume a standby: kubectl annotate pv ${binding.volume.name} --overwrite skein/copies=2`;
}

function findConstraintTie(
  { state, observations }: Facts,
  { spec, node: current }: Concentrated,
): Tie | undefined {
  const hasOtherNode = state.nodes.values().some((node) => {
    if (node.id === current || node.eligibility !== "active" || node.isCordoned) return false;
    const report = observations.reports.get(node.id);
    return findUnmetConstraint(spec, { node, report }) === undefined;
  });
  if (hasOtherNode) return undefined;
  return { cause: "no other node may run it", remedy: `For each node's reason: ${why(spec)}` };
}

/** The remedy for a service that `skein scale` would not spread. */
function suggestOtherThanScaling({ spec, tasks }: Concentrated): string | undefined {
  if (tasks.length > 1 || spec.mode.kind === "global")
    return `For what keeps it off the other nodes: ${why(spec)}`;
  if (spec.owner?.kind === "Pod") return "Run it as a Deployment with two replicas.";
  if (spec.autoscale !== undefined) return "Raise the minimum of its autoscaling to 2.";
  return undefined;
}

/** One item for each namespace, since most services of a small cluster have one replica. */
function adviseScaling(specs: readonly ServiceSpec[]): readonly Advice[] {
  return [...Map.groupBy(specs, ({ namespace }) => namespace)].map(([namespace, own]) => {
    const keys = own.map(serviceKeyOf).join(", ");
    const counts = own.map(({ name }) => `${name}=2`).join(" ");
    return {
      check,
      message: `A service with one replica is down from the loss of its node until it is replaced: ${keys}.`,
      remedy: `If it can run twice, set two replicas in its file, or for now: skein scale -n ${namespace} ${counts}`,
    };
  });
}

function why({ namespace, name }: ServiceSpec): string {
  return `skein why ${namespace}/${name}`;
}
