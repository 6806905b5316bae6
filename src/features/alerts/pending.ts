// Detects tasks that cannot be scheduled, blocked drains, and dependencies that will not become
// ready.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { counted, type ServiceKey, serviceKey } from "../../lib/index.ts";
import { conditionTexts } from "../../model/reasons/codes.ts";
import { isJobMode } from "../../model/spec/index.ts";
import { heldOf, isAlike, nodeName, onsetKeys } from "../../model/state/index.ts";
import type { Pending } from "../../scheduler/index.ts";
import { resumeNode, scale, start, why } from "./actions.ts";
import { type Finding, ofNode, ofService } from "./concern.ts";
import { isQuorumLost } from "./decisions.ts";
import { type Obstacle, obstacleOf } from "./obstacle.ts";
import { type Case, isUpdating, onsetOf, type Scene } from "./scene.ts";
import type { Sighting } from "./survey.ts";
import { rolloutName, wayBack } from "./ways-back.ts";
import { byCount, sentence, tasksText } from "./words.ts";

/** Stopping tasks release their resources within their grace period, usually ten seconds. */
const passingMs = 20_000;

/** Whether the leader reports the service as pending. Its report lists only the first few. */
export function isPendingAtLeader(
  { log: { leader }, observations }: Scene,
  key: ServiceKey,
): boolean {
  const said = leader === undefined ? undefined : observations.reports.get(leader)?.pending;
  return said?.some((each) => each.service === key) ?? false;
}

/** Whether the service may lack a task or have one to replace, so that the planner must be run. */
export function mayBePending(scene: Scene, { key, service, sightings, places }: Case): boolean {
  if (isPendingAtLeader(scene, key)) return true;
  if (isJobMode(service.spec.mode))
    return (service.runs ?? []).some(({ state }) => state === "active");
  let settled = 0;
  for (const { task, isHeard, isWell } of sightings) {
    if (task.desired !== "running") continue;
    const isAtHome =
      isWell || (isHeard && scene.state.nodes.get(task.nodeId)?.eligibility === "active");
    if (!isAtHome || !isAlike(service, task.revision, service.revision)) return true;
    settled += 1;
  }
  return settled < places;
}

/** Returns the unschedulable slots that have no task at all. */
export function vacancies(
  scene: Scene,
  found: Case,
  pending: readonly Pending[],
): readonly Pending[] {
  return pending.filter(
    (each) => each.cause === "unplaceable" && tenantsOf(scene, found, each).length === 0,
  );
}

/** Detects unschedulable tasks: for empty slots, for an update, and for leaving a draining node. */
export function unplacedFindings(
  scene: Scene,
  found: Case,
  pending: readonly Pending[],
): readonly Finding[] {
  // Without a quorum nothing is replaced, and tasks on unreachable nodes may still be running.
  const groups = Map.groupBy(
    isQuorumLost(scene)
      ? vacancies(scene, found, pending)
      : pending.filter(({ cause }) => cause === "unplaceable"),
    (each) => {
      const tenant = tenantsOf(scene, found, each).find(({ isHeard }) => isHeard);
      const node = tenant && scene.state.nodes.get(tenant.task.nodeId);
      return node === undefined ? "empty" : node.eligibility === "drain" ? node : "held";
    },
  );
  return [...groups].map(([kind, places]) => {
    const tasks = kind === "held" && isUpdating(found) ? 1 : places.length;
    const obstacle = obstacleOf(scene, found, places[0]?.nodes ?? [], tasks);
    const finding =
      kind === "empty"
        ? noPlace(scene, found, obstacle, places.length)
        : kind === "held"
          ? noSuccessor(scene, found, obstacle, places.length)
          : blockedDrain(found, kind.name, obstacle, places.length);
    const sinceMs =
      typeof kind === "string"
        ? pendingSinceMs(scene, found)
        : onsetOf(scene, kind.id, onsetKeys.drain)?.sinceMs;
    const isPassing = obstacle.isPassing === true || isRoomComing(scene, places[0]);
    return { ...finding, tasks: places.length, sinceMs, patienceMs: isPassing ? passingMs : 0 };
  });
}

type Told = Omit<Finding, "tasks" | "sinceMs">;

function noPlace(scene: Scene, found: Case, obstacle: Obstacle, count: number): Told {
  const { key, service, places } = found;
  const { mode, autoscale } = service.spec;
  const fitting = places - count;
  const mayScale = mode.kind === "replicated" && autoscale === undefined && fitting > 0;
  const isWhole = count === places;
  return {
    ...ofService(key, "no_place"),
    severity: "broken",
    cause: sentence(
      `${tasksText(count, places)} ${byCount(count, "is", "are")} pending: ${obstacle.cause}`,
    ),
    remedy: sentence(obstacle.remedy),
    actions: [
      why(key),
      ...(obstacle.actions ?? []),
      ...(mayScale ? [scale(key, fitting)] : []),
      ...(isWhole && obstacle.actions === undefined ? wayBack(scene, found) : []),
    ],
  };
}

function noSuccessor(scene: Scene, found: Case, obstacle: Obstacle, count: number): Told {
  const { key, service } = found;
  const isUpdate = isUpdating(found);
  const what = isUpdate
    ? `${rolloutName(service)} cannot schedule a new task`
    : `${counted(count, "task")} should move but cannot be scheduled`;
  return {
    ...ofService(key, "no_place", "successor"),
    severity: "warning",
    cause: `${what}: ${obstacle.cause}.`,
    remedy: sentence(obstacle.remedy),
    actions: [why(key), ...(obstacle.actions ?? []), ...(isUpdate ? wayBack(scene, found) : [])],
  };
}

function blockedDrain({ key }: Case, name: string, obstacle: Obstacle, count: number): Told {
  const isOnlyOne = obstacle.causeOfDrain !== undefined;
  const cause = obstacle.causeOfDrain ?? obstacle.cause;
  return {
    ...ofNode(name, "drain_blocked", key),
    namespace: ofService(key, "drain_blocked").namespace,
    severity: "warning",
    cause: `The drain of ${name} is blocked, because ${counted(count, "task")} of ${key} cannot be rescheduled: ${cause}.`,
    remedy: sentence(isOnlyOne ? obstacle.remedy : `${obstacle.remedy}; otherwise resume ${name}`),
    actions: [why(key), resumeNode(name)],
  };
}

/** Detects a dependency that is missing, stopped or broken. Waiting for a healthy one is normal. */
export function dependencyFindings(
  scene: Scene,
  found: Case,
  pending: readonly Pending[],
  broken: ReadonlySet<string>,
): readonly Finding[] {
  const { key, service, sightings } = found;
  const waiting = pending.filter(({ cause }) => cause === "waiting_for_dependency");
  const { dependency: name, condition } = waiting[0]?.details ?? {};
  if (name === undefined || condition === undefined) return [];
  const other = serviceKey(service.spec.namespace, name);
  const hindrance = hindranceOf(scene, other, broken);
  if (hindrance === undefined) return [];
  const isUpdate = sightings.some(({ task }) => shouldRun(task));
  return [
    {
      ...ofService(key, "dependency"),
      severity: isUpdate ? "warning" : "broken",
      tasks: waiting.length,
      sinceMs: pendingSinceMs(scene, found),
      cause: `${isUpdate ? "Its update" : "It"} is waiting for ${name} ${conditionTexts[condition]}, but ${hindrance.cause}.`,
      remedy: sentence(hindrance.remedy),
      actions: [why(key), ...(hindrance.actions ?? [])],
    },
  ];
}

function hindranceOf(
  { state }: Scene,
  key: ServiceKey,
  broken: ReadonlySet<string>,
): Obstacle | undefined {
  const other = state.services.get(key);
  if (other === undefined) {
    const remedy = `deploy ${key}, or remove it from depends_on`;
    return { cause: "that service does not exist", remedy };
  }
  if (other.spec.isStopped === true) {
    return { cause: "that service is stopped", remedy: `start ${key}`, actions: [start(key)] };
  }
  if (!broken.has(`service/${key}`)) return undefined;
  return {
    cause: "that service is broken",
    remedy: `fix ${key}; this service then starts automatically`,
  };
}

/** Returns the start time that the leader recorded. */
function pendingSinceMs(scene: Scene, { key }: Case): number | undefined {
  const { leader } = scene.log;
  return leader && onsetOf(scene, leader, onsetKeys.pending(key))?.sinceMs;
}

function tenantsOf(
  { state }: Scene,
  { sightings }: Case,
  { slot, nodeName: only }: Pending,
): readonly Sighting[] {
  return sightings.filter(
    ({ task }) =>
      shouldRun(task) &&
      (only === undefined ? task.slot === slot : nodeName(state, task.nodeId) === only),
  );
}

/** Whether stopping tasks are about to release resources on a node that lacks them. */
function isRoomComing({ state, sightings }: Scene, place: Pending | undefined): boolean {
  const short = new Set(
    place?.nodes
      .filter(
        ({ code, missing, tooSmall }) => code === "host_port_in_use" || (missing && !tooSmall),
      )
      .map(({ nodeId }) => nodeId),
  );
  if (short.size === 0) return false;
  return sightings.values().some((list) =>
    list.some(({ task, status }) => {
      const isGoing = task.desired === "stopped" && status?.phase !== "failed";
      if (!isGoing || task.result !== undefined || !short.has(task.nodeId)) return false;
      const { cpuMillis, memoryBytes, hostPorts, resources } = heldOf(state, task);
      return Boolean(cpuMillis || memoryBytes || hostPorts?.length || resources);
    }),
  );
}
