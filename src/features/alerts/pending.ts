import { isWanted } from "../../api/views/rollout/replica-failures.ts";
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

/** Room that stopping tasks still hold is free within their grace, which mostly is ten seconds. */
const passingMs = 20_000;

/** Whether the leader's report says so. It has room for the first ones only. */
export function isPendingAtLeader(
  { log: { leader }, observations }: Scene,
  key: ServiceKey,
): boolean {
  const said = leader === undefined ? undefined : observations.reports.get(leader)?.pending;
  return said?.some((each) => each.service === key) ?? false;
}

/** Whether the planner has to be asked about it: it may lack a task, or have one to replace. */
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

/** Of the places that no machine takes, those without any task. */
export function vacancies(
  scene: Scene,
  found: Case,
  pending: readonly Pending[],
): readonly Pending[] {
  return pending.filter(
    (each) => each.cause === "unplaceable" && tenantsOf(scene, found, each).length === 0,
  );
}

/** What the planner cannot place: for good, for an update, or away from a machine that drains. */
export function unplacedFindings(
  scene: Scene,
  found: Case,
  pending: readonly Pending[],
): readonly Finding[] {
  // Without a quorum nothing is replaced, and the tasks of silent machines may well run.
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
      `${tasksText(count, places)} ${byCount(count, "has", "have")} no place: ${obstacle.cause}`,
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
    ? `${rolloutName(service)} finds no place for a new task`
    : `${counted(count, "task")} should move and ${byCount(count, "finds", "find")} no place`;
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
    cause: `${name} does not empty, as ${counted(count, "task")} of ${key} ${byCount(count, "has", "have")} no other place: ${cause}.`,
    remedy: sentence(isOnlyOne ? obstacle.remedy : `${obstacle.remedy}; else resume ${name}`),
    actions: [why(key), resumeNode(name)],
  };
}

/** A service that waits for another is as it should be, unless the other will not get there. */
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
  const isUpdate = sightings.some(({ task }) => isWanted(task));
  return [
    {
      ...ofService(key, "dependency"),
      severity: isUpdate ? "warning" : "broken",
      tasks: waiting.length,
      sinceMs: pendingSinceMs(scene, found),
      cause: `${isUpdate ? "Its update" : "It"} waits for ${name} ${conditionTexts[condition]}, and ${hindrance.cause}.`,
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
    const remedy = `deploy ${key}, or take it out of depends_on`;
    return { cause: "there is no such service", remedy };
  }
  if (other.spec.isStopped === true) {
    return { cause: "that is stopped", remedy: `start ${key}`, actions: [start(key)] };
  }
  if (!broken.has(`service/${key}`)) return undefined;
  return { cause: "that is broken", remedy: `mend ${key}; this one then starts by itself` };
}

/** As the leader has noted. */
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
      isWanted(task) &&
      (only === undefined ? task.slot === slot : nodeName(state, task.nodeId) === only),
  );
}

/** Whether a machine that is short of something has tasks that hold room and are on their way out. */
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
