import { counted } from "../../lib/index.ts";
import { formatBytes, formatCpus } from "../../lib/units.ts";
import { reservationOf } from "../../model/spec/index.ts";
import {
  type ClusterNode,
  describeData,
  reportedProbe,
  unmetConstraint,
} from "../../model/state/index.ts";
import { leastShort, type Refusal, type RefusalCode } from "../../scheduler/index.ts";
import { type Action, doctor, labelNode, resumeNode } from "./actions.ts";
import { type Case, type Scene, silentSinceMs } from "./scene.ts";
import { lostDataRemedy, startEmpty, useCopy } from "./storage.ts";
import { byCount, listed } from "./words.ts";

/** The main reason why a task fits on no node. */
export type Obstacle = {
  /** `cause` and `remedy` are sentence fragments. */
  readonly cause: string;
  readonly remedy: string;
  readonly actions?: readonly Action[];
  /**
   * Set if only draining nodes fit. Replaces `cause` in a sentence that already mentions the drain.
   */
  readonly causeOfDrain?: string;
  /** Likely to clear within seconds. */
  readonly isPassing?: boolean;
};

/** The scheduler's filter order. A node rejected by one filter has passed all earlier ones. */
const tests: readonly RefusalCode[] = [
  "volume_elsewhere",
  "constraint",
  "not_alive",
  "draining",
  "engine_silent",
  "max_replicas_per_node",
  "equipment",
  "insufficient_cpu",
  "insufficient_memory",
  "host_port_in_use",
  "no_report",
];

type Refused = Refusal & { readonly node: ClusterNode };

/**
 * Describes the blocker on the nodes that passed the most filters. Other rejections are irrelevant.
 */
export function obstacleOf(
  scene: Scene,
  found: Case,
  refusals: readonly Refusal[],
  tasks: number,
): Obstacle {
  const all = refusals
    .flatMap((refusal) => refusedBy(scene, found, refusal))
    .sort((a, b) => (a.nodeName < b.nodeName ? -1 : 1));
  const furthest = Math.max(...all.map(({ code }) => tests.indexOf(code)));
  const nearest = all.filter(({ code }) => code === tests[furthest]);
  const [first] = nearest;
  if (first === undefined) {
    return { cause: "the cluster has no nodes", remedy: "add one", isPassing: true };
  }
  const volume = all.find(
    (each) => each.volume !== undefined && each.decision === undefined,
  )?.volume;
  const obstacle = obstacleAt(scene, found, { first, nearest, all, volume, tasks });
  const away = all.filter(({ code }) => code === "not_alive");
  if (away.some(({ node }) => silentSinceMs(scene, node) === undefined)) {
    return { ...obstacle, isPassing: true };
  }
  if (away.length === 0 || first.code === "not_alive") return obstacle;
  return { ...obstacle, remedy: `bring back ${namesOf(away)}, or ${obstacle.remedy}` };
}

/**
 * An unavailable node that also violates a constraint counts as the latter: restoring it would not
 * help.
 */
function refusedBy({ state, observations }: Scene, { service }: Case, refusal: Refusal): Refused[] {
  const node = state.nodes.get(refusal.nodeId);
  if (node === undefined) return [];
  const isAway = refusal.code === "not_alive" || refusal.code === "draining";
  const known = { node, report: observations.reports.get(node.id) };
  const isUnfit = isAway && unmetConstraint(service.spec, known) !== undefined;
  return [{ ...refusal, node, ...(isUnfit && { code: "constraint", message: "" }) }];
}

type Refusals = {
  readonly first: Refused;
  readonly nearest: readonly Refused[];
  readonly all: readonly Refused[];
  /** The volume that pins the task to certain nodes. */
  readonly volume: string | undefined;
  /** The number of tasks that the text refers to. */
  readonly tasks: number;
};

function obstacleAt(scene: Scene, found: Case, refusals: Refusals): Obstacle {
  const { first, nearest, volume, tasks } = refusals;
  const names = namesOf(nearest);
  const count = nearest.length;
  const them = byCount(tasks, "it", "them");
  const only = (state: string) =>
    volume === undefined
      ? `only ${names}, which ${state}, could run ${them}`
      : `${describeData(volume)} is on ${names}, which ${state}`;
  const orAnother = volume === undefined ? ", or add a suitable node" : "";
  switch (first.code) {
    case "volume_elsewhere":
      return storageObstacle(scene, refusals);
    case "constraint":
      return unmet(scene, found, refusals);
    case "not_alive":
      return {
        cause: only(`${byCount(count, "is", "are")} unreachable`),
        remedy: `bring back ${names}${orAnother}`,
        actions: [doctor(first.nodeName), ...(volume === undefined ? [] : [startEmpty(volume)])],
      };
    case "draining":
      return {
        cause: only(`${byCount(count, "is", "are")} drained`),
        causeOfDrain:
          volume === undefined
            ? `only ${names} could run ${them}`
            : `${describeData(volume)} is on ${names}`,
        remedy: `resume ${first.nodeName}${orAnother || ", or copy the volume to another node, adding one if needed"}`,
        actions: [resumeNode(first.nodeName)],
      };
    case "engine_silent":
      return {
        cause: only(`${byCount(count, "has", "have")} an unresponsive container engine`),
        remedy: `start the container engine on ${names}`,
      };
    case "max_replicas_per_node": {
      const most = found.service.spec.placement.maxReplicasPerNode ?? 0;
      return {
        cause: `every node eligible for ${them} already has the ${counted(most, "task")} that max_replicas_per_node allows`,
        remedy: "raise max_replicas_per_node, run fewer replicas, or add a node",
      };
    }
    case "equipment":
      return {
        cause: `no node has the devices that the service requires (${first.nodeName}: ${first.message})`,
        remedy: "add a node that has them, or remove them from the Compose file",
      };
    case "insufficient_cpu":
    case "insufficient_memory":
      return shortage(found, refusals);
    case "host_port_in_use":
      return {
        cause: `no node has the service's host port free (${first.nodeName}: ${first.message})`,
        remedy: "publish the port in ingress mode, which all replicas share, or add a node",
      };
    case "no_report":
      return {
        cause: `${names} ${byCount(count, "has", "have")} not reported capacity yet`,
        remedy: `check the daemon on ${names}`,
        actions: [doctor(first.nodeName)],
        isPassing: true,
      };
  }
}

function storageObstacle({ observations }: Scene, { all }: Refusals): Obstacle {
  const { volume, decision, message = "" } = all.find((each) => each.decision !== undefined) ?? {};
  if (volume === undefined) {
    return {
      cause: listed([...new Set(all.map((each) => each.message))]),
      remedy: "wait, or move the volume to a single node that is eligible for the service",
      isPassing: true,
    };
  }
  if (decision === "lost")
    return { cause: message, remedy: lostDataRemedy, actions: [startEmpty(volume)] };
  const holders = all.filter(({ nodeId }) => {
    const probe = reportedProbe(observations, nodeId, volume);
    return probe?.isThere && !probe.isEmpty;
  });
  return {
    cause: message,
    remedy: "adopt the copy that the service should use, or remove the others",
    actions: holders.map(({ nodeName }) => useCopy(volume, nodeName)),
  };
}

function unmet(scene: Scene, { service }: Case, refusals: Refusals): Obstacle {
  const { first, nearest, volume } = refusals;
  const { spec } = service;
  const { constraints } = spec.placement;
  const meets = (node: ClusterNode, some: typeof constraints) => {
    const asked = { ...spec, placement: { ...spec.placement, constraints: some } };
    return !unmetConstraint(asked, { node, report: scene.observations.reports.get(node.id) });
  };
  const { address } = first;
  if (address !== undefined) {
    return {
      cause: `no eligible node has the host port's address ${address}`,
      remedy: "use an address that a node has, and redeploy",
      isPassing: true,
    };
  }
  const hopeless = constraints.find((each) => !nearest.some(({ node }) => meets(node, [each])));
  const texts = (hopeless ? [hopeless] : constraints).map(
    ({ key, operator, value }) => `${key} ${operator} ${value}`,
  );
  const what = hopeless ? `the constraint ${texts[0]}` : `all of ${listed(texts)}`;
  const isLabel = hopeless?.key.startsWith("node.labels.") === true && hopeless.operator === "==";
  const name = hopeless?.key.slice("node.labels.".length) ?? "";
  const label = isLabel ? `${name}=${hopeless.value}` : "";
  const others = constraints.filter((each) => each !== hopeless);
  // Skip nodes with another value for the label: other services may depend on it.
  const fitting = nearest.find(
    ({ node }) =>
      node.eligibility === "active" &&
      silentSinceMs(scene, node) === undefined &&
      !Object.hasOwn(node.labels, name) &&
      meets(node, others),
  );
  return {
    ...(isLabel && fitting && { actions: [labelNode(fitting.nodeName, label)] }),
    cause:
      volume === undefined
        ? `no node meets ${what}`
        : `${describeData(volume)} is on ${namesOf(nearest)}, which does not meet ${what}`,
    remedy: isLabel
      ? `give ${volume === undefined ? "a node" : first.nodeName} the label ${label}, or change the constraint`
      : "change the constraints in the Compose file and redeploy, or add a node that meets them",
  };
}

function shortage({ service }: Case, { first, nearest, all, volume, tasks }: Refusals): Obstacle {
  // The same node that `skein why` names.
  const best = leastShort(all);
  const { code } = best ?? first;
  const what = code === "insufficient_cpu" ? "cpuMillis" : "memoryBytes";
  const text = what === "cpuMillis" ? formatCpus : formatBytes;
  const needed = reservationOf(service.spec.template)[what] ?? 0;
  const needs = `${byCount(tasks, "it", "each")} reserves ${text(needed)}${what === "memoryBytes" ? " of memory" : ""}`;
  const less = "reserve less in deploy.resources.reservations";
  const tied = volume === undefined ? "" : `, which holds ${describeData(volume)}`;
  if (best === undefined) {
    const most = Math.max(...nearest.map(({ tooSmall }) => tooSmall?.capacity[what] ?? 0));
    const open = `eligible for ${byCount(tasks, "it", "them")}`;
    const who = tied === "" ? `the largest node ${open}` : `${namesOf(nearest)}${tied},`;
    return {
      cause:
        most < needed
          ? `${needs}, and ${who} has ${text(most)}`
          : `no node ${open} has both the CPUs and the memory that the service reserves`,
      remedy: tied === "" ? `${less}, or add a larger node` : less,
    };
  }
  const missing = best.missing?.[what] ?? 0;
  const free = `${text(Math.max(0, needed - missing))} on ${best.nodeName}${tied}`;
  // A node that lacks the other resource may have more of this one.
  const isMost = all.every((each) => each.missing === undefined || each.code === code);
  return {
    cause: `${needs}, and ${isMost ? "the most available" : "the available amount"} is ${free}`,
    remedy: `free ${text(missing)} on ${best.nodeName}, ${tied === "" ? `${less}, or add a node` : `or ${less}`}`,
  };
}

function namesOf(refusals: readonly Refused[]): string {
  return listed(refusals.map(({ nodeName }) => nodeName));
}
