// Finds the unfinished restores, and the services that they keep stopped.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { Restore, RestoredData } from "./restore-record.ts";

type WithRestores = { readonly restores?: readonly Restore[] };

/** A restore that has stopped nothing needs no finishing, so it holds nothing back. */
export function hasBegun({ phase }: Restore): boolean {
  return phase !== "downloading";
}

export function listBegunRestores({ restores = [] }: WithRestores): readonly Restore[] {
  return restores.filter(hasBegun);
}

/** The record that names some data, even if its restore has not begun. There is at most one. */
export function findRestoreRecord({ restores }: WithRestores, name: string): Restore | undefined {
  return restores?.find(({ data }) => data.some(({ volume }) => volume === name));
}

/** `name` is a volume or, with `isScope`, a namespace or a service's key. */
export function findNamedRestore(state: WithRestores, name: string, isScope: boolean) {
  if (!isScope) return findRestoreRecord(state, name);
  return state.restores?.find(({ scope }) => scope === name);
}

export function findRestoreOfData(state: WithRestores, name: string): Restore | undefined {
  const restore = findRestoreRecord(state, name);
  return restore && hasBegun(restore) ? restore : undefined;
}

/** Like {@link findRestoreOfData}, but not while the restore itself needs a backup of the data. */
export function findRestoreHoldingBackups(state: WithRestores, name: string): Restore | undefined {
  const restore = findRestoreOfData(state, name);
  return restore?.phase === "saving" ? undefined : restore;
}

/** Whether the services get their earlier versions after it, so that none runs to check its data. */
export function returnsImages({ release, isAutomatic }: Pick<Restore, "release" | "isAutomatic">) {
  return release !== undefined || isAutomatic === true;
}

/** Whether data comes from the files that its node has copied for a restore point. */
export function isPointCopy({ point, repository, group }: RestoredData): boolean {
  return point !== undefined && repository === undefined && group === undefined;
}

/** A pool grows instead, and a cache needs no download. */
export function isDeletedFirst({ deletesFirst }: Restore, data: RestoredData): boolean {
  if (!deletesFirst || !data.hadData) return false;
  return data.repository !== undefined && data.group === undefined;
}

/** The restore of a service's own database. */
export function findRestoreOfService(
  { restores }: WithRestores,
  service: ServiceKey,
): Restore | undefined {
  return restores?.find(
    (restore) => hasBegun(restore) && restore.databases.some(({ key }) => key === service),
  );
}

/** The services that must not run in the restore's present phase. */
export function listHeldServices({ phase, isReverted, databases, clients }: Restore) {
  if (phase === "downloading") return [];
  const holdsDatabases = phase === "saving" || phase === "replacing" || isReverted;
  return holdsDatabases ? [...clients, ...databases] : clients;
}

/** The volume by which requests name a restore. */
export function volumeOfRestore({ data }: Restore): string {
  return data[0]?.volume ?? "";
}

/** The namespace, if the restore is of a whole project. */
export function projectOfRestore({ scope }: Pick<Restore, "scope">): string | undefined {
  return scope?.includes("/") ? undefined : scope;
}

/** The project or the volume, for messages. */
export function nameOfRestore(restore: Restore): string {
  return projectOfRestore(restore) ?? volumeOfRestore(restore);
}

/** The slash keeps a project from being taken for a volume of the same name. */
export function restoreProjectCommand(namespace: string): string {
  return `skein volume restore ${namespace}/`;
}

export function continueRestoreCommand(restore: Restore): string {
  const project = projectOfRestore(restore);
  if (project !== undefined) return restoreProjectCommand(project);
  return `skein volume restore ${shellQuoteIfNeeded(volumeOfRestore(restore))}`;
}

export function upgradeCommand(service: ServiceKey): string {
  return `skein up --upgrade-postgres ${splitServiceKey(service).name}`;
}

/** The service whose major version a restore changes. */
function findUpgraded({ upgrade, data }: Restore): ServiceKey | undefined {
  return upgrade && data[0]?.service;
}

/** Begins a sentence. */
export function describeRestore(restore: Restore): string {
  const upgraded = findUpgraded(restore);
  return upgraded ? `The upgrade of ${upgraded}` : `The restore of ${nameOfRestore(restore)}`;
}

/** Only the Compose file has the spec that an upgrade needs. */
export function resumeCommand(restore: Restore): string {
  const upgraded = findUpgraded(restore);
  return upgraded ? upgradeCommand(upgraded) : continueRestoreCommand(restore);
}

/** Sentences for whatever an unfinished restore prevents. */
export function describeUnfinishedRestore(restore: Restore): string {
  const command = continueRestoreCommand(restore);
  return `${describeRestore(restore)} has not finished. If it was interrupted, continue it with \`${resumeCommand(restore)}\`, or undo it with \`${command} --abort\`.`;
}
