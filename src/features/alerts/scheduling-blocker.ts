import { formatIsoTime } from "../../lib/format-time.ts";
import { pluralize } from "../../lib/index.ts";
import { formatBytes, formatCpus } from "../../lib/units.ts";
import { reservationOf } from "../../model/spec/index.ts";
import { locationsOfData } from "../../model/state/backups/data-locations.ts";
import { findUnmetPlatform, findUnmetRule } from "../../model/state/constraints.ts";
import {
  type ClusterNode,
  describeData,
  findUnmetConstraint,
  reportedProbe,
} from "../../model/state/index.ts";
import {
  filterOrder,
  findSmallestShortfall,
  type PlacementRefusal,
} from "../../scheduler/index.ts";
import {
  doctorAction,
  labelNodeAction,
  resumeNodeAction,
  type SuggestedAction,
} from "./actions.ts";
import { type AlertContext, type EvaluatedService, unreachableSinceMs } from "./context.ts";
import { termsOf } from "./describe-failure.ts";
import { byCount, formatShortList } from "./grammar.ts";
import {
  adoptVolumeAction,
  lostDataRemedy,
  lostReadPathRemedy,
  resetVolumeAction,
} from "./storage-alerts.ts";

/** The main reason why a task fits on no node. */
export type SchedulingBlocker = {
  /** `cause` and `remedy` are sentence fragments. */
  readonly cause: string;
  readonly remedy: string;
  readonly actions?: readonly SuggestedAction[];
  /**
   * Set if only draining nodes fit. Replaces `cause` in a sentence that already mentions the drain.
   */
  readonly drainCause?: string;
  /** Likely to clear within seconds. */
  readonly isTransient?: boolean;
};

/**
 * A node rejected with one code has passed the filters of all earlier ones. `resolveRejection` also
 * checks the constraints of unavailable nodes, which puts that filter before theirs.
 */
const rejectionOrder = filterOrder
  .toSpliced(filterOrder.indexOf("constraint"), 1)
  .toSpliced(filterOrder.indexOf("not_alive"), 0, "constraint");

type NodeRejection = PlacementRefusal & { readonly node: ClusterNode };

/**
 * Describes the blocker on the nodes that passed the most filters. Other rejections are irrelevant.
 */
export function findSchedulingBlocker(
  context: AlertContext,
  subject: EvaluatedService,
  refusals: readonly PlacementRefusal[],
  tasks: number,
): SchedulingBlocker {
  const all = refusals
    .flatMap((refusal) => resolveRejection(context, subject, refusal))
    .sort((a, b) => (a.nodeName < b.nodeName ? -1 : 1));
  const furthest = Math.max(...all.map(({ code }) => rejectionOrder.indexOf(code)));
  const nearest = all.filter(({ code }) => code === rejectionOrder[furthest]);
  const [first] = nearest;
  if (first === undefined) {
    return { cause: "the cluster has no nodes", remedy: "add one", isTransient: true };
  }
  const volume = all.find(
    (each) => each.volume !== undefined && each.decision === undefined,
  )?.volume;
  const described = describeBlocker(context, subject, { first, nearest, all, volume, tasks });
  // A node that has yet to report may turn out to fit.
  const awaitsReport = all.some(({ code }) => code === "no_report");
  const blocker = awaitsReport ? { ...described, isTransient: true } : described;
  const unreachable = all.filter(({ code }) => code === "not_alive");
  if (unreachable.some(({ node }) => unreachableSinceMs(context, node) === undefined)) {
    return { ...blocker, isTransient: true };
  }
  if (unreachable.length === 0 || first.code === "not_alive") return blocker;
  return { ...blocker, remedy: `bring back ${formatNodeNames(unreachable)}, or ${blocker.remedy}` };
}

/**
 * An unavailable node that also violates a constraint counts as the latter: restoring it would not
 * help.
 */
function resolveRejection(
  { state, observations }: AlertContext,
  { service }: EvaluatedService,
  refusal: PlacementRefusal,
): NodeRejection[] {
  const node = state.nodes.get(refusal.nodeId);
  if (node === undefined) return [];
  const isUnavailable = refusal.code === "not_alive" || refusal.code === "draining";
  const known = { node, report: observations.reports.get(node.id) };
  const isUnfit = isUnavailable && findUnmetConstraint(service.spec, known) !== undefined;
  return [{ ...refusal, node, ...(isUnfit && { code: "constraint", message: "" }) }];
}

type RejectionSummary = {
  readonly first: NodeRejection;
  readonly nearest: readonly NodeRejection[];
  readonly all: readonly NodeRejection[];
  /** The volume that pins the task to certain nodes. */
  readonly volume: string | undefined;
  /** The number of tasks that the text refers to. */
  readonly tasks: number;
};

function describeBlocker(
  context: AlertContext,
  subject: EvaluatedService,
  refusals: RejectionSummary,
): SchedulingBlocker {
  const { first, nearest, volume, tasks } = refusals;
  const names = formatNodeNames(nearest);
  const count = nearest.length;
  const them = byCount(tasks, "it", "them");
  const only = (state: string) =>
    volume === undefined
      ? `only ${names}, which ${state}, could run ${them}`
      : `${describeData(volume)} is on ${names}, which ${state}`;
  const orAnother = volume === undefined ? ", or add a suitable node" : "";
  switch (first.code) {
    case "volume_elsewhere":
      return describeStorageBlocker(context, refusals);
    case "constraint":
      return describeUnmetConstraints(context, subject, refusals);
    case "not_alive":
      return {
        cause: only(`${byCount(count, "is", "are")} unreachable`),
        ...adviseOnUnreachable(context, refusals),
      };
    case "draining":
      return {
        cause: only(`${byCount(count, "is", "are")} drained`),
        drainCause:
          volume === undefined
            ? `only ${names} could run ${them}`
            : `${describeData(volume)} is on ${names}`,
        remedy: `resume ${first.nodeName}${orAnother || ", or copy the volume to another node, adding one if needed"}`,
        actions: [resumeNodeAction(first.nodeName)],
      };
    case "cordoned":
      return {
        cause: only(`${byCount(count, "is", "are")} cordoned`),
        remedy: `uncordon ${first.nodeName}${orAnother}`,
      };
    case "priority_class":
      return { cause: first.message, remedy: "create it, or remove priorityClassName" };
    case "pod_topology":
      return {
        cause: `no node meets the pod's affinity and spread rules (${first.nodeName}: ${first.message})`,
        remedy: "relax the rules, run fewer replicas, raise maxUnavailable, or add a node",
        // The pod that is in the way may be stopping.
        isTransient: true,
      };
    case "network_policy":
      return {
        cause: only("cannot enforce a NetworkPolicy"),
        remedy: `enable service discovery with nftables on ${names}, or delete the policy`,
        actions: [doctorAction(first.nodeName)],
      };
    case "engine_silent":
      return {
        cause: only(`${byCount(count, "has", "have")} an unresponsive container engine`),
        remedy: `start the container engine on ${names}`,
      };
    case "disk_unwritable":
      return {
        cause: only(`${byCount(count, "has", "have")} a disk that takes no writes`),
        remedy: `free or repair the disk of ${names}`,
        actions: [doctorAction(first.nodeName)],
      };
    case "max_replicas_per_node": {
      const max = subject.service.spec.placement.maxReplicasPerNode ?? 0;
      return {
        cause: `every node eligible for ${them} already has the ${pluralize(max, "task")} that max_replicas_per_node allows`,
        remedy: "raise max_replicas_per_node, run fewer replicas, or add a node",
      };
    }
    case "equipment":
      return {
        cause: `no node has the devices that the service requires (${first.nodeName}: ${first.message})`,
        remedy: `add a node that has them, or remove them from ${termsOf(subject.service.spec.template).file}`,
      };
    case "insufficient_cpu":
    case "insufficient_memory":
      return describeShortage(subject, refusals);
    case "host_port_in_use":
      return {
        cause: `no node has the service's host port free (${first.nodeName}: ${first.message})`,
        remedy: subject.service.spec.owner
          ? "use a Service instead of hostPort, or add a node"
          : "publish the port in ingress mode, which all replicas share, or add a node",
      };
    case "no_report":
      return {
        cause: `${names} ${byCount(count, "has", "have")} not reported capacity yet`,
        remedy: `check the daemon on ${names}`,
        actions: [doctorAction(first.nodeName)],
        isTransient: true,
      };
  }
}

/** Offers to start empty only if there is no backup to restore. */
function adviseOnUnreachable(
  { state }: AlertContext,
  { first, nearest, volume }: RejectionSummary,
): Pick<SchedulingBlocker, "remedy" | "actions"> {
  const bringBack = `bring back ${formatNodeNames(nearest)}`;
  const diagnose = doctorAction(first.nodeName);
  if (volume === undefined)
    return { remedy: `${bringBack}, or add a suitable node`, actions: [diagnose] };
  const location = locationsOfData(state, volume).find(({ nodeId }) => nodeId === first.nodeId);
  const backup = location?.backup?.success;
  if (backup === undefined)
    return { remedy: bringBack, actions: [diagnose, resetVolumeAction(volume)] };
  return {
    remedy: `${bringBack}, or remove ${first.nodeName} from the cluster and restore the backup of ${formatIsoTime(backup.atMs)}`,
    actions: [diagnose],
  };
}

function describeStorageBlocker(
  { state, observations }: AlertContext,
  { all }: RejectionSummary,
): SchedulingBlocker {
  const blocked = all.find((each) => each.writerNode !== undefined);
  if (blocked !== undefined) {
    return {
      cause: blocked.message,
      remedy: `bring back ${blocked.writerNode} or, if it is switched off, remove it with \`skein node rm --force ${blocked.writerNode}\`. If two writers do no harm, deploy with \`x-failover: {fence: false}\``,
    };
  }
  const { volume, decision, message = "" } = all.find((each) => each.decision !== undefined) ?? {};
  if (volume === undefined) {
    return {
      cause: formatShortList([...new Set(all.map((each) => each.message))]),
      remedy: "wait, or move the volume to a single node that is eligible for the service",
      isTransient: true,
    };
  }
  if (decision === "lost") {
    const isOnlyRead = !state.storage?.get(volume)?.locations.some(({ lost }) => lost);
    const remedy = isOnlyRead ? lostReadPathRemedy : lostDataRemedy;
    return { cause: message, remedy, actions: [resetVolumeAction(volume)] };
  }
  if (decision === "missing") {
    const remedy = `correct its name, or run \`docker volume create ${volume}\` on the node that should hold it`;
    return { cause: message, remedy };
  }
  const probeOn = ({ nodeId }: NodeRejection) => reportedProbe(observations, nodeId, volume);
  const present = all.filter((each) => probeOn(each)?.isThere);
  const withFiles = present.filter((each) => !probeOn(each)?.isEmpty);
  const holders = withFiles.length > 0 ? withFiles : present;
  return {
    cause: message,
    remedy: "adopt the copy that the service should use, or remove the others",
    actions: holders.map(({ nodeName }) => adoptVolumeAction(volume, nodeName)),
  };
}

function describeUnmetConstraints(
  context: AlertContext,
  { service }: EvaluatedService,
  refusals: RejectionSummary,
): SchedulingBlocker {
  const { first, nearest, volume } = refusals;
  const { spec } = service;
  const { constraints } = spec.placement;
  const meets = (node: ClusterNode, some: typeof constraints) => {
    const candidateSpec = { ...spec, placement: { ...spec.placement, constraints: some } };
    return !findUnmetRule(candidateSpec, {
      node,
      report: context.observations.reports.get(node.id),
    });
  };
  const { address } = first;
  if (address !== undefined) {
    return {
      cause: `no eligible node has the host port's address ${address}`,
      remedy: "use an address that a node has, and redeploy",
      isTransient: true,
    };
  }
  const [platforms] = nearest.flatMap(({ node }) => {
    const known = { node, report: context.observations.reports.get(node.id) };
    return meets(node, constraints) ? (findUnmetPlatform(spec, known)?.value ?? []) : [];
  });
  if (platforms !== undefined) {
    return {
      cause: `its image is for ${platforms}, and no eligible node has that platform`,
      remedy: "add such a node, or deploy an image for the platform of the other nodes",
    };
  }
  if (spec.template.sandbox !== undefined) {
    const { nodeName, message } = nearest.find((each) => each.message !== "") ?? first;
    return {
      cause: `no node meets the pod's requirements${message && ` (${nodeName}: ${message})`}`,
      remedy:
        "change its nodeSelector or node affinity, or label or add a node with a container engine",
    };
  }
  const unsatisfiable = constraints.find(
    (each) => !nearest.some(({ node }) => meets(node, [each])),
  );
  const texts = (unsatisfiable ? [unsatisfiable] : constraints).map(
    ({ key, operator, value }) => `${key} ${operator} ${value}`,
  );
  const what = unsatisfiable ? `the constraint ${texts[0]}` : `all of ${formatShortList(texts)}`;
  const isLabel =
    unsatisfiable?.key.startsWith("node.labels.") === true && unsatisfiable.operator === "==";
  const name = unsatisfiable?.key.slice("node.labels.".length) ?? "";
  const label = isLabel ? `${name}=${unsatisfiable.value}` : "";
  const others = constraints.filter((each) => each !== unsatisfiable);
  // Skip nodes with another value for the label: other services may depend on it.
  const fitting = nearest.find(
    ({ node }) =>
      node.eligibility === "active" &&
      unreachableSinceMs(context, node) === undefined &&
      !Object.hasOwn(node.labels, name) &&
      meets(node, others),
  );
  return {
    ...(isLabel && fitting && { actions: [labelNodeAction(fitting.nodeName, label)] }),
    cause:
      volume === undefined
        ? `no node meets ${what}`
        : `${describeData(volume)} is on ${formatNodeNames(nearest)}, which does not meet ${what}`,
    remedy: isLabel
      ? `give ${volume === undefined ? "a node" : first.nodeName} the label ${label}, or change the constraint`
      : "change the constraints in the Compose file and redeploy, or add a node that meets them",
  };
}

function describeShortage(
  { service }: EvaluatedService,
  { first, nearest, all, volume, tasks }: RejectionSummary,
): SchedulingBlocker {
  // The same node that `skein why` names.
  const best = findSmallestShortfall(all);
  const { code } = best ?? first;
  const what = code === "insufficient_cpu" ? "cpuMillis" : "memoryBytes";
  const text = what === "cpuMillis" ? formatCpus : formatBytes;
  const needed = reservationOf(service.spec.template)[what] ?? 0;
  const needs = `${byCount(tasks, "it", "each")} reserves ${text(needed)}${what === "memoryBytes" ? " of memory" : ""}`;
  const less = `reserve less in ${service.spec.owner ? "resources.requests" : "deploy.resources.reservations"}`;
  const volumeClause = volume === undefined ? "" : `, which holds ${describeData(volume)}`;
  if (best === undefined) {
    const max = Math.max(...nearest.map(({ tooSmall }) => tooSmall?.capacity[what] ?? 0));
    const eligible = `eligible for ${byCount(tasks, "it", "them")}`;
    const who =
      volumeClause === ""
        ? `the largest node ${eligible}`
        : `${formatNodeNames(nearest)}${volumeClause},`;
    return {
      cause:
        max < needed
          ? `${needs}, and ${who} has ${text(max)}`
          : `no node ${eligible} has both the CPUs and the memory that the service reserves`,
      remedy: volumeClause === "" ? `${less}, or add a larger node` : less,
    };
  }
  const missing = best.missing?.[what] ?? 0;
  const free = `${text(Math.max(0, needed - missing))} on ${best.nodeName}${volumeClause}`;
  // A node that lacks the other resource may have more of this one.
  const isMost = all.every((each) => each.missing === undefined || each.code === code);
  return {
    cause: `${needs}, and ${isMost ? "the most available" : "the available amount"} is ${free}`,
    remedy: `free ${text(missing)} on ${best.nodeName}, ${volumeClause === "" ? `${less}, or add a node` : `or ${less}`}`,
  };
}

function formatNodeNames(refusals: readonly NodeRejection[]): string {
  return formatShortList(refusals.map(({ nodeName }) => nodeName));
}
