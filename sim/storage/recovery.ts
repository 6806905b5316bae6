// The liveness check at the end of a storage simulation run.

import { awaitsErasure } from "../../src/model/state/claims/claims.ts";
import {
  type ClusterState,
  locationNodeName,
  serviceKeyOf,
  storageOf,
  tasksOf,
  volumeLocationNodes,
} from "../../src/model/state/index.ts";
import { recordsOf } from "../../src/model/state/objects/stored-object.ts";
import type { StorageHost } from "./cluster.ts";
import { formOf, type Project } from "./project.ts";
import type { Scenario } from "./scenario.ts";

/** Failed starts back off for up to a minute, in the agent and again in the scheduler. */
const recoverMs = 240_000;
const remedyEveryMs = 20_000;

/** Checks liveness: every service runs again, and needs the operator only if its data was damaged. */
export async function recover(scenario: Scenario): Promise<void> {
  const { context, cluster, projects, damaged } = scenario;
  for (const project of projects) {
    // Every replica has to find its data once more.
    project.version += 1;
    scenario.up(project);
  }
  const stuck = () => projects.filter((project) => !isRunning(scenario, project));
  const isDone = () =>
    stuck().length === 0 &&
    cluster.state.volumeLocks === undefined &&
    !hasUnerasedData(cluster.state);
  for (let waitedMs = 0; waitedMs < recoverMs; waitedMs += remedyEveryMs) {
    for (const project of stuck()) createPaths(scenario, project);
    for (const project of stuck()) createExternalVolumes(scenario, project);
    // A claim that was still being deleted could not be created again.
    for (const project of stuck()) if (project.hasClaims) scenario.up(project);
    if ((await context.time.until(remedyEveryMs, isDone, 1_000)) !== undefined) return;
    for (const project of stuck()) if (damaged.has(project)) applyRemedies(scenario, project);
  }
  const reasons = stuck()
    .flatMap((project) => listPending(scenario, project))
    .map(({ message }) => message);
  const names = stuck().map((each) => `${each.namespace}${damaged.has(each) ? " (damaged)" : ""}`);
  throw new Error(
    `liveness: ${names.join(", ") || "a lock or a released volume"} is stuck. ${reasons.join(" ")}`,
  );
}

function hasUnerasedData(state: ClusterState): boolean {
  return recordsOf(state, "volume")
    .values()
    .filter(awaitsErasure)
    .some(({ record }) => volumeLocationNodes(state, record.mount.source).size > 0);
}

function isRunning({ cluster }: Scenario, project: Project): boolean {
  const running = cluster.hosts
    .flatMap(({ engine }) => engine.running)
    .filter(({ request }) => request.template.environment["VERSION"] === String(project.version));
  const desiredCount = project.shape === "global" ? cluster.members.length : project.replicas;
  return project.specs.every((spec) => {
    const tasks = tasksOf(cluster.state, serviceKeyOf(spec)).filter(
      ({ desired }) => desired === "running",
    );
    return (
      tasks.length === desiredCount &&
      tasks.every(({ id }) => running.some(({ request }) => request.taskId === id))
    );
  });
}

function listPending({ cluster }: Scenario, { specs }: Project) {
  return specs.flatMap(
    (spec) => cluster.leader?.scheduler?.explanations.get().get(serviceKeyOf(spec)) ?? [],
  );
}

/** Skein does not create a required path, nor one that exists on the node of another replica. */
function createPaths({ cluster }: Scenario, { mounts, shape }: Project): void {
  for (const { disk } of cluster.hosts.map(({ engine }) => engine)) {
    for (const { kind, source, readOnly } of mounts) {
      if (kind !== "bind" || source === undefined) continue;
      if (readOnly) disk.ensure(source).writes.add(0);
      else if (shape === "scaled" && mounts.length > 1) disk.ensure(source);
    }
  }
}

/** Nor does it create an external volume. */
function createExternalVolumes(scenario: Scenario, project: Project): void {
  const { context, cluster } = scenario;
  const refusals = listPending(scenario, project).flatMap(({ nodes }) => nodes);
  const missing = refusals.find(({ decision }) => decision === "missing")?.volume;
  if (missing === undefined || cluster.directories.some(({ name }) => name === missing)) return;
  // The replica's other data may have to follow.
  scenario.damage(missing);
  context.pickOne(cluster.members).engine.disk.ensure(missing);
}

/** Does what the alerts and the messages of pending tasks suggest. */
function applyRemedies(scenario: Scenario, project: Project): void {
  const {
    context,
    cluster: { state, hosts },
    volumes,
  } = scenario;
  volumes.list((views) => {
    for (const { name, node, status } of views) {
      const host = hosts.find((each) => each.name === node);
      if (host && project.owns(name) && status === "incomplete") volumes.remove(name, host);
    }
  });
  const locations = [...storageOf(state)]
    .filter(([name]) => project.owns(name))
    .flatMap(([name, record]) =>
      record.locations.map((each) => ({ ...each, name, node: locationNodeName(state, each) })),
    );
  const lost = locations.filter((each) => each.lost !== undefined);
  for (const { name, node } of lost) {
    const host = hosts.find((each) => each.name === node);
    if (host && project.volumesIn(state).includes(name) && context.chance(0.5))
      volumes.import(name, host, true);
    else volumes.reset(name, node);
  }
  if (lost.length > 0) return;
  // The mounts of a replica are on different nodes, or copies compete. One node gets them all.
  for (const { slot, nodes } of listPending(scenario, project)) {
    const locate = (name?: string) =>
      locations.find((each) => each.name === name && (project.hasClaims || each.slot === slot))
        ?.node;
    const blockerOn = ({ id }: StorageHost) => nodes.find(({ nodeId }) => nodeId === id)?.volume;
    // Unrecorded files in a host path stay where they are. Each node names only its first blocker.
    const paths = hosts
      .flatMap((each) => blockerOn(each) ?? [])
      .filter((name) => name.startsWith("/") && !locate(name));
    // Another service may recreate a shared volume elsewhere, so start where the most data is.
    const countVolumes = (host: StorageHost) =>
      locations.filter(({ name }) => locate(name) === host.name).length;
    const candidates = hosts
      .filter((each) => {
        const blocker = blockerOn(each);
        return blocker !== undefined && !paths.includes(blocker);
      })
      .sort((a, b) => countVolumes(b) - countVolumes(a));
    const hasFiles = ({ engine }: StorageHost) =>
      paths.every((path) => engine.disk.find(path)?.writes.size);
    const host = candidates.find(hasFiles) ?? candidates[0] ?? hosts[0];
    const name = host && blockerOn(host);
    if (name === undefined || host === undefined) continue;
    const from = locate(name);
    const isExternal = project.mounts.some(
      (mount) => mount.source === name && formOf(mount) === "external",
    );
    if (host.engine.disk.find(name) !== undefined) volumes.adopt(name, host.name, from);
    else if (isExternal && from === undefined) host.engine.disk.ensure(name);
    else volumes.reset(name, from);
  }
}
