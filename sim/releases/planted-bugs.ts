// Deliberate bugs that the release simulation must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedReleaseBugs: readonly PlantedStorageBug[] = [
  {
    name: "takes back only the service that has failed",
    section: "one side",
    seeds: 40,
    file: "model/state/releases/apply-progress.ts",
    find: "new Set(failure.revert)",
    replace: "new Set(failure.revert.filter((name) => name === failedService))",
  },
  {
    name: "goes back to the revisions of a superseded release",
    section: "one side",
    seeds: 200,
    file: "model/state/releases/record-releases.ts",
    find: "buildMember(change, service, takenOver.get(name))",
    replace: "buildMember(change, service, undefined)",
  },
  {
    name: "replaces a running migration",
    section: "killed migration",
    seeds: 100,
    file: "scheduler/jobs/running-migration.ts",
    find: 'if (run.state !== "active") return false;',
    replace: "return false;",
  },
  {
    name: "runs the migrations of one image side by side",
    section: "overlap",
    seeds: 40,
    file: "scheduler/dependencies.ts",
    find: "isInScope(precedes, spec)",
    replace: "isInScope(precedes, spec) && !isJobMode(spec.mode)",
  },
  {
    name: "starts a worker without waiting for the migration of its image",
    section: "order",
    seeds: 40,
    file: "scheduler/dependencies.ts",
    find: "isInScope(precedes, spec)",
    replace: "isInScope(precedes, spec) && isJobMode(spec.mode)",
  },
  {
    name: "takes the old revision of a dependency for healthy",
    section: "dependency",
    seeds: 40,
    file: "scheduler/dependencies.ts",
    find: 'task.desired === "running" && isUpToDate(other, task.revision)',
    replace: 'task.desired === "running"',
  },
  {
    name: "stops a member of a store while another has not returned",
    section: "turns",
    seeds: 40,
    file: "model/state/volumes/store-turns.ts",
    find: 'if (busy !== undefined) return { reason: "awaiting_member", member: busy.member };',
    replace: "",
  },
  {
    name: "puts a database back on its old image",
    section: "database",
    seeds: 40,
    file: "scheduler/rollout/rollback-obstacle.ts",
    find: 'hasRun || member?.isDone ? "database" : undefined',
    replace: "undefined",
  },
  {
    name: "overlooks a failed migration",
    section: "liveness",
    seeds: 40,
    file: "scheduler/rollout/release.ts",
    find: 'findLastRun(service)?.state === "failed"',
    replace: "false",
  },
];
