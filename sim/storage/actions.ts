// The deployments, faults and volume commands from which the storage simulation draws its steps.

import { exportStorageRecords } from "../../src/automation/cluster-backup/storage-backup.ts";
import { oldestFirst } from "../../src/model/state/claims/claims.ts";
import {
  type Command,
  locationNodeName,
  serviceKeyOf,
  storageOf,
} from "../../src/model/state/index.ts";
import { exportObjects, toRestoreCommand } from "../../src/model/state/objects/object-backup.ts";
import { objectsInNamespace, recordsOf } from "../../src/model/state/objects/stored-object.ts";
import { deleteObject } from "./claims.ts";
import type { StorageHost } from "./cluster.ts";
import { formOf, type Project } from "./project.ts";
import type { Scenario } from "./scenario.ts";

/** Returns true if it took effect. Volume commands are counted when they succeed. */
export type Action = (scenario: Scenario, project: Project, host: StorageHost) => boolean;

const outagesMs = [500, 3_000, 12_000, 25_000];
/** Outlasts the detection of a failure and the lease of a writer. */
export const longOutageMs = 45_000;

/** Changes of the Compose file and of services. */
export const changes = {
  update: (scenario, project) => {
    project.version += 1;
    return scenario.up(project);
  },
  "new mount": (scenario, project) => {
    if (project.mounts.length >= 3) return false;
    project.addMount();
    return scenario.up(project);
  },
  "new sharer": (scenario, project) => {
    project.addSidecar();
    return project.sidecar !== undefined && scenario.up(project);
  },
  rename: (scenario, project) => {
    project.name = `db${scenario.context.serial()}`;
    return scenario.up(project);
  },
  scale: (scenario, project) => {
    if (project.shape !== "scaled") return false;
    project.replicas = scenario.context.pickOne([1, 2, 3, 4]);
    scenario.oracle.slots.delete(project.namespace);
    return scenario.up(project);
  },
  "stop and start": ({ context, cluster }, project) => {
    const service = serviceKeyOf(context.pickOne(project.specs));
    const steer = (action: "stop" | "start") =>
      cluster.commit({ kind: "steer_service", service, action, nowMs: cluster.wallMs });
    context.after(context.pickOne(outagesMs), () => steer("start"));
    return steer("stop");
  },
  "down and up": (scenario, project) => {
    const { context, cluster } = scenario;
    context.after(context.pickOne(outagesMs), () => scenario.up(project));
    return cluster.commit({ kind: "remove_namespace", namespace: project.namespace });
  },
  drain: ({ context, cluster }, _project, { id: nodeId }) => {
    const set = (eligibility: "drain" | "active") =>
      cluster.commit({ kind: "set_eligibility", nodeId, eligibility });
    context.after(context.pickOne(outagesMs), () => set("active"));
    return set("drain");
  },
} satisfies Record<string, Action>;

export const claimChanges = {
  "claim deletion": (scenario, project) => {
    const { context, cluster } = scenario;
    const claim = context.pick(
      [...recordsOf(cluster.state, "claim", project.namespace).values()].sort(oldestFirst),
    );
    if (claim === undefined) return false;
    deleteObject(scenario, claim);
    context.after(context.pickOne(outagesMs), () => {
      for (const object of objectsInNamespace(cluster.state, project.namespace).values())
        if (object.service) deleteObject(scenario, object);
      scenario.up(project);
    });
    return true;
  },
} satisfies Record<string, Action>;

export const faults = {
  partition: (scenario, _project, host) => {
    const { context, cluster } = scenario;
    scenario.hideUnusedData(host, { isPermanent: false });
    cluster.partition(host, true);
    context.after(context.pickOne(outagesMs), () => cluster.partition(host, false));
    return true;
  },
  "daemon crash": (scenario, _project, host) => crash(scenario, host, { losesPower: false }),
  "power loss": (scenario, _project, host) => crash(scenario, host, { losesPower: true }),
  "container crash": ({ context }, _project, { engine }) => {
    const victim = context.pick(engine.running);
    if (victim !== undefined) engine.backend.crash(victim.containerId, 1);
    return victim !== undefined;
  },
  "node removal": (scenario, _project, host) => {
    const { context, cluster } = scenario;
    if (cluster.members.length < cluster.hosts.length) return false;
    cluster.stop(host, { losesPower: true });
    retire(scenario, host);
    context.after(context.pickOne(outagesMs), () => {
      if (!cluster.members.includes(host)) cluster.join(host);
    });
    return cluster.commit({ kind: "remove_node", nodeId: host.id });
  },
  "deletion by hand": (scenario, _project, host) => {
    const { context } = scenario;
    const { engine, daemon } = host;
    const directory = context.pick(engine.disk.directories);
    // The engine recreates what is deleted between the last check and the start.
    if (directory === undefined || daemon?.starting) return false;
    // A node that has not received the state checks nothing yet.
    if (host.store?.state.get().storage === undefined) return false;
    scenario.hideUnusedData(host, { isPermanent: true });
    scenario.damage(directory.name);
    engine.deleteByHand(directory);
    if (scenario.oracle.isSteady(host) && context.chance(0.7))
      engine.disk.ensure(directory.source, directory.volume);
    return true;
  },
  "backup and restore": (scenario) => {
    const { restore } = scenario;
    scenario.restore = restore === undefined ? backUp(scenario) : undefined;
    restore?.();
    return restore !== undefined;
  },
} satisfies Record<string, Action>;

/** Restarts the readers of host paths on the empty mount points of their disks. */
export function unmountReadPaths({ cluster }: Scenario): boolean {
  let hasUnmounted = false;
  for (const { engine, daemon } of cluster.hosts) {
    if (daemon?.starting) continue;
    for (const { mount, directory } of engine.running) {
      if (formOf(mount) !== "required" || directory.isDeleted) continue;
      engine.deleteByHand(directory);
      engine.disk.ensure(directory.source);
      hasUnmounted = true;
    }
  }
  return hasUnmounted;
}

export const fileServerFaults = {
  "long outage": (scenario, _project, other) => {
    const { context, cluster } = scenario;
    const writesToServer = ({ engine }: StorageHost) =>
      engine.running.some(({ mount }) => formOf(mount) === "shared" && !mount.readOnly);
    const host = cluster.members.find(writesToServer) ?? other;
    scenario.hideUnusedData(host, { isPermanent: false });
    if (context.chance(0.5)) cluster.partition(host, true);
    else cluster.terminate(host);
    context.after(longOutageMs, () => {
      cluster.partition(host, false);
      cluster.start(host);
    });
    return true;
  },
} satisfies Record<string, Action>;

export const volumeCommands = {
  copy: ({ context, cluster, oracle, volumes, damaged }, project, host) => {
    const from = project.shape === "scaled" ? context.pickOne(cluster.hosts).name : undefined;
    const tied = cluster.directories
      .map(({ name }) => name)
      .filter((name) => project.owns(name))
      .concat(project.volumesIn(cluster.state));
    const volume = context.pick(project.volumesIn(cluster.state));
    // Host paths stay behind, and so do volumes from before the cluster that no task has used yet.
    const hasUnused = tied.some((name) =>
      oracle.datasets.findByName(name).some(({ role }) => !role),
    );
    if (hasUnused || project.mounts.some(({ kind }) => kind === "bind")) damaged.add(project);
    if (volume !== undefined)
      volumes.copy(volume, host, { replace: context.chance(0.7), from, tied });
    return false;
  },
  import: ({ context, cluster, volumes, damaged }, project, host) => {
    const volume = context.pick(project.volumesIn(cluster.state));
    if (volume === undefined) return false;
    damaged.add(project);
    volumes.import(volume, host, context.chance(0.7));
    return false;
  },
  rm: ({ context, volumes }, _project, host) => {
    const volume = context.pick(host.engine.disk.directories)?.volume;
    if (volume !== undefined) volumes.remove(volume.name, host);
    return false;
  },
  prune: ({ context, volumes }) => {
    volumes.prune(context.chance(0.5));
    return false;
  },
  reset: (scenario) => {
    const location = pickLocation(scenario);
    if (location !== undefined) scenario.volumes.reset(location.name, location.node);
    return false;
  },
  adopt: (scenario, _project, host) => {
    const location = pickLocation(scenario);
    if (location !== undefined) scenario.volumes.adopt(location.name, host.name, location.node);
    return false;
  },
} satisfies Record<string, Action>;

/** Picks a row of `skein volume locations` for the operator to override. */
function pickLocation(scenario: Scenario) {
  const { state } = scenario.cluster;
  const location = scenario.context.pick(
    [...storageOf(state)].flatMap(([name, { locations }]) =>
      locations.map((each) => ({ name, node: locationNodeName(state, each) })),
    ),
  );
  if (location !== undefined) scenario.damage(location.name);
  return location;
}

function crash(
  scenario: Scenario,
  host: StorageHost,
  options: { readonly losesPower: boolean },
): boolean {
  const { context, cluster } = scenario;
  scenario.hideUnusedData(host, { isPermanent: false });
  cluster.stop(host, options);
  context.after(context.pickOne(outagesMs), () => cluster.start(host));
  return true;
}

/** Discards a host's node identity, and sometimes its disk. */
function retire(scenario: Scenario, host: StorageHost): void {
  const {
    context,
    oracle: { datasets },
  } = scenario;
  const { engine } = host;
  scenario.hideUnusedData(host, { isPermanent: true });
  // The data of a global service belongs to its node.
  datasets.forget((_dataset, key) => key.endsWith(`#${host.name}`));
  for (const { name } of engine.disk.history) {
    scenario.damage(name);
    datasets.strand(name, engine.disk);
  }
  if (context.chance(0.3)) for (const each of engine.disk.directories) engine.deleteByHand(each);
}

/** Returns the function that restores this backup into a new cluster on the same hosts. */
function backUp(scenario: Scenario): () => void {
  const { context, cluster, oracle, projects } = scenario;
  const records = exportStorageRecords(cluster.state);
  const objects = exportObjects(cluster.state).filter(({ spec }) => spec === undefined);
  const known = new Map(
    [...oracle.datasets.all].filter(
      ([, { role, isReleased, directory }]) => role && !isReleased && directory.writes.size > 0,
    ),
  );
  context.trace.line(() => "operator: BACKUP");
  return () => {
    context.trace.line(() => "operator: RESTORE");
    for (const host of cluster.hosts) retire(scenario, host);
    cluster.bootstrap();
    oracle.slots.clear();
    oracle.datasets.restore(known);
    cluster.commit({ kind: "restore_storage", records } as Command);
    for (const object of objects)
      cluster.commit(toRestoreCommand(cluster.state, object, cluster.wallMs));
    for (const project of projects) scenario.up(project);
  };
}

/** Puts data on a host before the cluster exists, as Compose would have left it. */
export function seedExistingData(
  { context, cluster, oracle, damaged }: Scenario,
  project: Project,
): void {
  const { disk } = context.pickOne(cluster.hosts).engine;
  for (const mount of project.mounts) {
    const form = formOf(mount);
    if (!mount.source || !["volume", "external", "path", "required"].includes(form)) continue;
    const directory = disk.ensure(mount.source);
    directory.writes.add(context.serial());
    if (form === "required") continue;
    oracle.datasets.all.set(`${mount.source}#1`, { form, directory, adopted: [] });
    if (context.chance(0.3)) {
      // An empty volume with the same name must not attract the task. A copy needs a decision.
      const namesake = context.pickOne(cluster.hosts).engine.disk.ensure(mount.source);
      if (form === "volume" && namesake !== directory && context.chance(0.5)) {
        for (const write of directory.writes) namesake.writes.add(write);
        damaged.add(project);
      }
    }
    context.count("data from before the cluster");
  }
}
