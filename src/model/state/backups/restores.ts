// Finds the unfinished restores of databases, and the services that they keep stopped.

import type { ServiceKey } from "../../../lib/index.ts";
import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { Restore } from "./restore-record.ts";

type WithRestores = { readonly restores?: readonly Restore[] };

export function findRestoreOfData({ restores }: WithRestores, name: string): Restore | undefined {
  return restores?.find(({ data }) => data.some(({ volume }) => volume === name));
}

/** The restore of a service's own database. */
export function findRestoreOfService(
  { restores }: WithRestores,
  service: ServiceKey,
): Restore | undefined {
  return restores?.find(({ databases }) => databases.some(({ key }) => key === service));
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
