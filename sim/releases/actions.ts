// The deploys and faults from which the release simulation draws its steps.

import { serviceKey } from "../../src/lib/index.ts";
import { findDefaultTarget } from "../../src/model/state/restore-points/find-sources.ts";
import type { StorageHost } from "../storage/cluster.ts";
import { type Entry, namespace } from "./project.ts";
import type { ReleaseScenario } from "./scenario.ts";

/** Returns false if it does not apply to the project. */
type Change = (scenario: ReleaseScenario, options: { readonly isBad: boolean }) => boolean;

const outagesMs = [500, 3_000, 3_000, 15_000];

export const changes = {
  "new application": (scenario, options) => deployImages(scenario, ["app"], options),
  "new database": (scenario, options) => deployImages(scenario, ["postgres"], options),
  "new front": (scenario, options) => deployImages(scenario, ["front"], options),
  "new store": (scenario, options) => deployImages(scenario, ["store"], options),
  "all images": (scenario, options) =>
    deployImages(scenario, ["app", "front", "postgres", "store"], options),
  "new configuration": (scenario, { isBad }) => {
    const { context, project } = scenario;
    const edited = [...project.entries].filter(() => context.chance(0.5));
    for (const [, entry] of edited) entry.config = context.serial();
    const name = context.pick(edited)?.[0];
    if (isBad && name !== undefined) addFlaw(scenario, name, "configuration");
    scenario.up();
    return name !== undefined;
  },
  "new service": (scenario, { isBad }) => {
    const { context, project } = scenario;
    if (project.entries.size > 7) return false;
    const name = project.addWorker();
    if (context.chance(0.5)) return deployImages(scenario, ["app"], { isBad });
    if (isBad) addFlaw(scenario, name, "configuration");
    scenario.up();
    return true;
  },
  "removed service": (scenario, { isBad }) => {
    const { context, project } = scenario;
    const host = project.removeWorker();
    if (host === undefined) return false;
    const successor = context.chance(0.6) ? project.entries.get(project.addWorker()) : undefined;
    if (successor !== undefined) successor.host = host;
    return deployImages(scenario, ["app"], { isBad });
  },
  restart: (scenario) => {
    const names = scenario.project.servers.filter(() => scenario.context.chance(0.6));
    scenario.up(names.map((name) => serviceKey(namespace, name)));
    return names.length > 0;
  },
  "same file": (scenario) => {
    scenario.up();
    return true;
  },
  rollback: (scenario) => {
    const { context, releases } = scenario;
    return scenario.rollBack(context.chance(0.3) ? context.pick(releases)?.number : undefined);
  },
  "rollback with data": ({ cluster, restores }) => {
    const target = findDefaultTarget(cluster.state, namespace);
    return target !== undefined && restores.rollBack(target);
  },
} satisfies Record<string, Change>;

export const faults = {
  "leader change": ({ cluster, context }) => {
    context.trace.line(() => "the leader STEPS DOWN");
    cluster.leader?.isLeader.set(false);
  },
  "daemon restart": (scenario, host) => {
    const { cluster, context } = scenario;
    if (context.chance(0.5)) cluster.terminate(host);
    else cluster.stop(host, { losesPower: false });
    endOutage(scenario, host, () => cluster.start(host));
  },
  partition: (scenario, host) => {
    scenario.cluster.partition(host, true);
    endOutage(scenario, host, () => scenario.cluster.partition(host, false));
  },
  "power loss": (scenario, host) => {
    scenario.cluster.stop(host, { losesPower: true });
    scenario.harm(30_000);
    endOutage(scenario, host, () => scenario.cluster.start(host));
  },
  drain: (scenario, { id: nodeId }) => {
    const set = (eligibility: "drain" | "active") =>
      scenario.cluster.commit({ kind: "set_eligibility", nodeId, eligibility });
    set("drain");
    scenario.endFault(scenario.context.pickOne(outagesMs), () => set("active"));
  },
} satisfies Record<string, (scenario: ReleaseScenario, host: StorageHost) => void>;

/** Replaces every flawed image and configuration. */
export function deployFix(scenario: ReleaseScenario): void {
  const { project, context } = scenario;
  for (const { name, template } of project.compile()) {
    if (project.flawOf(name, template) !== undefined)
      project.tags[project.repositoryOf(name)] = context.serial();
  }
  scenario.up();
}

function deployImages(
  scenario: ReleaseScenario,
  repositories: readonly Entry["repository"][],
  { isBad }: { readonly isBad: boolean },
): boolean {
  const { context, cluster, project } = scenario;
  const names = [...new Set([...project.entries.keys(), ...project.migrations])];
  const name = context.pick(
    names.filter((each) => repositories.includes(project.repositoryOf(each))),
  );
  if (name === undefined) return false;
  for (const repository of repositories) project.tags[repository] = context.serial();
  if (isBad && context.chance(0.15)) {
    const image = project.imageOf(project.repositoryOf(name));
    context.trace.line(() => `${image} is missing`);
    context.count("flaw: missing image");
    project.missingImages.add(image);
    for (const { engine } of cluster.hosts) engine.backend.missingImages.add(image);
  } else if (isBad) {
    const failsOnAll = project.storeMembers.includes(name) && context.chance(0.5);
    for (const each of failsOnAll ? project.storeMembers : [name]) addFlaw(scenario, each, "image");
  }
  scenario.up();
  return true;
}

function addFlaw(
  { context, project }: ReleaseScenario,
  name: string,
  where: "image" | "configuration",
): void {
  const checkFlaws = project.entries.get(name)?.hasHealthCheck ? (["is unhealthy"] as const) : [];
  const flaw = project.migrations.includes(name)
    ? context.pickOne(["fails", "fails", "fails once", "cannot start"])
    : context.pickOne(["crashes", "cannot start", ...checkFlaws]);
  project.addFlaw(name, flaw, where);
}

function endOutage(scenario: ReleaseScenario, host: StorageHost, end: () => void): void {
  const ms = scenario.context.pickOne(outagesMs);
  scenario.addOutage(host, ms);
  scenario.endFault(ms, end);
}
