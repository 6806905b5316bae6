import { reportedFailure } from "../../model/reasons/failure.ts";
import { decodeStoredFailure, wasStoppedAsFailed } from "../../model/reasons/legacy/state.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import {
  isAlike,
  isServing,
  nodeName,
  type Onset,
  onsetKeys,
  ownEnds,
  type Task,
  type TaskStatus,
  taskOnsetMemoryMs,
  templateOf,
} from "../../model/state/index.ts";
import type { Pending } from "../../scheduler/index.ts";
import { describeFailure, type Failure, isInterruption, type TaskContext } from "./failure.ts";
import { type Case, isWanted, onsetOf, placeOf, type Scene } from "./scene.ts";
import type { Sighting } from "./survey.ts";
import { byCount } from "./words.ts";

/** What has ended again and again is not well just because it runs at this moment. */
const calmMs = 10_000;
/** Two ends that are further apart may be two accidents. */
const quickMs = 30_000;
const listenMs = 60_000;
/** Where it listens on another port it has most likely finished its start. */
const listenElsewhereMs = 10_000;
/** An image may take minutes. */
const startMs = 300_000;

/** A place of a service whose task is not well. */
export type FailingPlace = {
  readonly failure: Failure;
  /** Wall clock, ms. */
  readonly sinceMs: number;
  /** Whether it is the newest revision that fails. */
  readonly isNew: boolean;
  /** Whether its work is done all the same, as by the task that was there before an update. */
  readonly isServed: boolean;
};

type Ailment = Pick<FailingPlace, "failure" | "sinceMs"> & { readonly isMild?: boolean };

const unexplained: TaskFailure = { reason: "unknown", message: "", details: {} };

/** Most lists are the very same at the next look. */
const unwellAmong = new WeakMap<readonly Sighting[], readonly Sighting[]>();

/**
 * In the order of their slots.
 * @param unplaced those that are told of as having no place: what failed there is over
 */
export function failingPlaces(
  scene: Scene,
  found: Case,
  unplaced: readonly Pending[],
): readonly FailingPlace[] {
  const { service, sightings } = found;
  const unwell = unwellAmong.getOrInsertComputed(sightings, () =>
    sightings.filter(({ isWell }) => !isWell),
  );
  if (unwell.length === 0) return [];
  const placesOf = (some: readonly Sighting[]) =>
    new Set(some.map(({ task }) => placeOf(service, task)));
  const filled = placesOf(sightings.filter(({ task }) => isWanted(task)));
  // What failed at a place is remembered also after the place was scaled away.
  const isUnplaced = ({ task }: Sighting) =>
    unplaced.some(({ slot, nodeName: only }) =>
      only === undefined ? slot === task.slot : only === nodeName(scene.state, task.nodeId),
    );
  const empty = placesOf(unwell.filter((each) => !isUnplaced(each))).difference(filled);
  const room = Math.max(0, found.places - filled.size - unplaced.length);
  const vacant = new Set(empty.values().take(room));
  const inDoubt = placesOf(unwell).intersection(filled.union(vacant));
  const inOrder = sightings
    .filter(({ task }) => inDoubt.has(placeOf(service, task)))
    .sort(({ task: a }, { task: b }) => a.slot - b.slot || b.createdAtMs - a.createdAtMs);
  const places = Map.groupBy(inOrder, ({ task }) => placeOf(service, task));
  return [...places.values()].flatMap((place) => {
    const given = place.filter(
      ({ task }) => wasGivenUp(task) && isAlike(service, task.revision, service.revision),
    );
    const wanted = place.filter(({ task }) => isWanted(task));
    const ailments = wanted.map((each) => {
      const before = given.filter(({ task }) => task.revision === each.task.revision);
      return ailmentOf(scene, each, before);
    });
    const isServed = wanted.some(
      ({ status, isHeard }, i) =>
        isHeard &&
        status !== undefined &&
        isServing(status) &&
        (ailments[i]?.isMild ?? !ailments[i]),
    );
    const index = ailments.findIndex((each) => each !== undefined);
    const revision = wanted[index]?.task.revision ?? service.revision;
    // Between a task that was given up and its successor, the place backs off.
    const hasSuccessor = wanted.some(({ task }) => task.revision === given[0]?.task.revision);
    const ailment = ailments[index] ?? (hasSuccessor ? undefined : inherited(scene, given));
    if (ailment === undefined) return [];
    const isNew = isAlike(service, revision, service.revision);
    return [{ failure: ailment.failure, sinceMs: ailment.sinceMs, isNew, isServed }];
  });
}

function wasGivenUp(task: Task): boolean {
  return task.run === undefined && wasStoppedAsFailed(task);
}

/** `before`: the tasks of its place that were given up, the newest first. */
function ailmentOf(
  scene: Scene,
  sighting: Sighting,
  before: readonly Sighting[],
): Ailment | undefined {
  const { task, status, isHeard } = sighting;
  if (!isHeard || status?.phase === "completed") return undefined;
  const earlier = inherited(scene, before);
  const own = status && ownAilment(scene, task, status, earlier !== undefined);
  if (own !== undefined) return { ...own, sinceMs: earlier?.sinceMs ?? own.sinceMs };
  if (earlier === undefined || status === undefined) return earlier ?? slowStart(scene, sighting);
  if (status.phase !== "running") return earlier;
  const { reason } = earlier.failure;
  if (reason === "start_failed" || reason === "image_unavailable") return undefined;
  const isProven =
    isServing(status) && (reason === "unhealthy" || ageMs(scene, task, status) >= calmMs);
  return isProven ? undefined : earlier;
}

/** What the tasks had that were given up at a place, the newest first. */
function inherited(scene: Scene, given: readonly Sighting[]): Ailment | undefined {
  const [last, first] = [given[0], given.at(-1)];
  if (last === undefined || first === undefined) return undefined;
  const reported = decodeStoredFailure(last.task.stopReason) ?? unexplained;
  const onset = onsetOf(scene, first.task.nodeId, onsetKeys.task(first.task.id));
  return {
    failure: describeFailure(reported, contextOf(scene, last.task, true)),
    sinceMs: onset?.sinceMs ?? first.status?.sinceMs ?? first.task.createdAtMs,
  };
}

function ownAilment(
  scene: Scene,
  task: Task,
  status: TaskStatus,
  hasFailedBefore: boolean,
): Ailment | undefined {
  const { phase, health, startFailures = 0 } = status;
  const reported = reportedFailure(status) ?? unexplained;
  const onset = onsetOf(scene, task.nodeId, onsetKeys.task(task.id));
  const sinceMs = onset?.sinceMs ?? status.sinceMs;
  const ends = ownEnds(status) - (onset?.endsBefore ?? 0);
  const isForGood = phase === "failed" && task.result !== undefined;
  if (isForGood) return { failure: failedForGood(scene, task, reported), sinceMs };
  if (health === "unhealthy") {
    // In a pod the status may hold another container's failure, or none.
    const check: TaskFailure =
      reported.reason === "hook_failed" ? reported : { ...reported, reason: "probe_failed" };
    return { failure: describeFailure(check, contextOf(scene, task, false)), sinceMs };
  }
  // A probe may fail while the container still starts.
  const isHarmless =
    reported === unexplained || reported.reason === "probe_failed" || isInterruption(reported);
  if (isHarmless) return slowStart(scene, { task, status });
  const isLoop = hasFailedBefore || ends > (intervalMs(status, onset) > quickMs ? 2 : 1);
  const failure = describeFailure(reported, contextOf(scene, task, isLoop));
  const forMs = ageMs(scene, task, status);
  // By a clock that is far ahead it would never have run for long.
  const isUnsure = onset === undefined && forMs < -calmMs;
  const hasLasted = isUnsure || forMs >= Math.max(calmMs, 2 * intervalMs(status, onset));
  const isCalm = phase === "running" && hasLasted;
  switch (failure.reason) {
    case "task_paused":
      return { failure, sinceMs };
    case "not_listening": {
      const patienceMs = reported.details.otherPorts ? listenElsewhereMs : listenMs;
      return forMs < patienceMs ? undefined : { failure, sinceMs: status.sinceMs };
    }
    case "unhealthy":
      return isServing(status) && (!isLoop || isCalm) ? undefined : { failure, sinceMs };
    case "out_of_memory": {
      if (isLoop && !isCalm) return { failure, sinceMs };
      const once = describeFailure(reported, contextOf(scene, task, false));
      const isOver = phase === "running" && (isUnsure || forMs >= taskOnsetMemoryMs);
      return isOver ? undefined : { failure: once, sinceMs, isMild: true };
    }
    case "crash_loop":
      return isLoop && !isCalm ? { failure, sinceMs } : slowStart(scene, { task, status });
    default:
      // What a hook says of a container that still starts is no failure.
      return startFailures > 0 ? { failure, sinceMs } : slowStart(scene, { task, status });
  }
}

function failedForGood(scene: Scene, task: Task, reported: TaskFailure): Failure {
  const context = contextOf(scene, task, false);
  const { predicate } = describeFailure(reported, context);
  const what = (count: number) =>
    isInterruption(reported)
      ? `ended with the container engine of ${context.node}`
      : predicate(count);
  return {
    reason: "task_failed",
    predicate: what,
    remedy: "Its restart policy starts nothing again: mend the cause, then restart or deploy it.",
  };
}

function slowStart(
  scene: Scene,
  { task, status }: Pick<Sighting, "task" | "status">,
): Ailment | undefined {
  // One with a health check becomes unhealthy in its own time; a pause between starts is meant.
  if (status?.phase === "running" || status?.retryAtMs !== undefined) return undefined;
  // It is not meant to run then, which the lack of a quorum tells of.
  const isFenced = scene.state.services.get(task.service)?.spec.failover?.isFenced === true;
  if (isFenced && !scene.log.hasQuorum) return undefined;
  const sinceMs = Math.max(task.createdAtMs, status?.sinceMs ?? scene.startedAtMs);
  if (scene.nowMs - sinceMs < startMs) return undefined;
  const node = nodeName(scene.state, task.nodeId);
  const step =
    status === undefined
      ? `${node} has said nothing of it`
      : status.phase === "preparing"
        ? `${node} is still fetching the image`
        : `${node} is still starting the container`;
  const failure: Failure = {
    reason: "start_slow",
    predicate: (count) => `${byCount(count, "has", "have")} not started: ${step}`,
    remedy: `A large image or a long init container may need more time; else look at the engine on ${node}.`,
  };
  return { failure, sinceMs };
}

function contextOf({ state, audience }: Scene, task: Task, isRepeated: boolean): TaskContext {
  const template = templateOf(state, task);
  return { audience, template, node: nodeName(state, task.nodeId), isRepeated };
}

/** For how long it has been in its phase. A clock that is behind does not make it older. */
function ageMs({ nowMs }: Scene, task: Task, status: TaskStatus): number {
  return nowMs - Math.max(status.sinceMs, task.createdAtMs);
}

/** The mean time between its ends; 0 where that is not known. */
function intervalMs(status: TaskStatus, onset: Onset | undefined): number {
  const ends = ownEnds(status) - (onset?.endsBefore ?? 0);
  return onset === undefined || ends < 2 ? 0 : (status.sinceMs - onset.sinceMs) / (ends - 1);
}
