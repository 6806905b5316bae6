// Runs finished jobs and services again for a deploy, although their templates are unchanged.
// See docs/design/scheduling.md#finished-work.

import type { ServiceKey } from "../../lib/index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import { isJobMode, isSwitchedOff, runsOncePerRevision } from "../spec/service-queries.ts";
import type { ServiceSpec } from "../spec/service-spec.ts";
import { type CommandOf, markStopped } from "./apply-result.ts";
import { type ClusterState, type Service, serviceKeyOf } from "./cluster-state.ts";
import { hasEnded } from "./finished-work.ts";
import { applyRunChange } from "./job-run.ts";
import { findHooks, isMigration, isWithheld } from "./migrations.ts";
import { listOutdatedMigrations } from "./outdated-runs.ts";
import { releasesOf } from "./releases/release.ts";
import { sameValue } from "./same-value.ts";
import { recordStop } from "./stored-reasons.ts";
import { tasksOf } from "./task-indexes.ts";

/**
 * - `finished`: as `docker compose up`, the submitted services that have ended, and the submitted
 *   migrations.
 * - `outdated`: only the migrations of the namespace that have run on other data.
 */
export type RerunScope = "finished" | "outdated";

/** Chooses the `rerun` of a deploy's command. */
export function listReruns(
  state: ClusterState,
  specs: readonly ServiceSpec[],
  scope: RerunScope,
): readonly ServiceKey[] {
  const outdated = listOutdatedMigrations(state, specs);
  const submitted = new Map(specs.map((spec) => [serviceKeyOf(spec), spec]));
  const keys = new Set(scope === "outdated" ? outdated : outdated.intersection(submitted));
  // The same file again only waits for its release, whose later migrations may be running.
  const joinsRelease = ({ namespace }: ServiceSpec) =>
    releasesOf(state, namespace).some(({ outcome }) => outcome === "active") &&
    submitted
      .entries()
      .every(([key, spec]) => sameValue(state.services.get(key)?.spec.template, spec.template));
  for (const [key, spec] of scope === "finished" ? submitted : []) {
    const service = state.services.get(key);
    if (service === undefined || isSwitchedOff(spec)) continue;
    if (isJobMode(spec.mode)) {
      // A hook runs only when its service starts.
      const isRepeatable = spec.hook === undefined && isMigration(spec, state);
      if (isRepeatable && !hasActiveRun(service) && !joinsRelease(spec)) keys.add(key);
    } else if (hasEnded(state, service)) {
      keys.add(key);
      for (const hook of findHooks(state.services, spec)) keys.add(serviceKeyOf(hook.spec));
    }
  }
  return [...keys].filter((key) => {
    const service = state.services.get(key);
    return service !== undefined && !startsAnyway(service, submitted.get(key) ?? service.spec);
  });
}

/** Whether the spec brings a new revision, or the job has yet to begin the one that it has. */
function startsAnyway(service: Service, spec: ServiceSpec): boolean {
  if (!sameValue(service.spec.template, spec.template)) return true;
  if (!isJobMode(spec.mode) || isWithheld(service)) return false;
  return !service.runs?.some(({ revision }) => revision === service.revision);
}

function hasActiveRun({ runs = [] }: Service): boolean {
  return runs.some(({ state }) => state === "active");
}

/**
 * Starts those of a deploy's reruns that have got no new revision. This changes no service's
 * version, so it makes no release. The scheduler keeps the order of `depends_on`.
 */
export function startReruns(
  state: ClusterState,
  { rerun = [], remove = [], nowMs }: CommandOf<"put_services">,
): ClusterState {
  if (rerun.length === 0) return state;
  const services = editMap(state.services);
  const tasks = editMap(state.tasks);
  for (const key of rerun) {
    const service = services.get(key);
    if (service === undefined || remove.includes(key)) continue;
    if (service.revisions?.at(-1)?.index === state.index) continue;
    if (runsOncePerRevision(service.spec)) {
      if (!hasActiveRun(service)) services.set(key, withNewRun(service, nowMs));
    } else if (hasEnded(state, service)) {
      const { completedSlots: _completed, ...unfinished } = service;
      services.set(key, unfinished);
      const leavesVolumes = state.storage?.has(key) === true;
      const stop = recordStop({ code: "runs_again" }, { leavesVolumes });
      for (const task of tasksOf(state, key))
        tasks.set(task.id, markStopped(task, state.index, stop));
    }
  }
  return { ...state, services: services.finish(), tasks: tasks.finish() };
}

function withNewRun(job: Service, nowMs: number): Service {
  const { runs = [], revision } = job;
  const number = (runs.at(-1)?.number ?? 0) + 1;
  const run = { number, trigger: "deploy", revision, startedAtMs: nowMs, message: "" } as const;
  const next = applyRunChange(runs, { kind: "start", run: { ...run, state: "active" } });
  return { ...job, runs: next ?? runs };
}
