// Finds the unfinished restores of databases, and the services that they keep stopped.

import type { ServiceKey } from "../../../lib/index.ts";
import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { Restore } from "./restore-record.ts";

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

export function findRestoreOfData(state: WithRestores, name: string): Restore | undefined {
  const restore = findRestoreRecord(state, name);
  return restore && hasBegun(restore) ? restore : undefined;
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
  const holdsDatabases = phase === "replacing" || isReverted;
  return holdsDatabases ? [...clients, ...databases] : clients;
}

/** The volume by which commands name a restore. */
export function volumeOfRestore({ data }: Restore): string {
  return data[0]?.volume ?? "";
}

export function continueRestoreCommand(restore: Restore): string {
  return `skein volume restore ${shellQuoteIfNeeded(volumeOfRestore(restore))}`;
}

/** Sentences for whatever an unfinished restore prevents. */
export function describeUnfinishedRestore(restore: Restore): string {
  const command = continueRestoreCommand(restore);
  return `The restore of ${volumeOfRestore(restore)} has not finished. If it was interrupted, continue it with \`${command}\`, or undo it with \`${command} --abort\`.`;
}
