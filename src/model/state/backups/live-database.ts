// Says which backups have read a running database in place.

import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { Database } from "./backup-status.ts";
import type { VolumeBackup } from "./coverage.ts";

export const databaseNames: Readonly<Record<Database["type"], string>> = {
  postgres: "PostgreSQL",
  mysql: "MariaDB or MySQL",
  sqlite: "SQLite",
  mongodb: "MongoDB",
};

/** The database that the last backup, made by 0.5 or earlier, may have stored corrupt, unless the operator accepts that. */
export function findUnsafeDatabase({ spec, status }: VolumeBackup): Database | undefined {
  return spec.acceptsLive ? undefined : status?.success?.liveDatabase;
}

/** The end of a sentence, without a full stop. */
export function describeStopRemedy({ name, origin }: VolumeBackup): string {
  const setting =
    origin === "own"
      ? "`stop: true`, or `skein/backupStop=true`"
      : `skein backup --include ${shellQuoteIfNeeded(name)} --stop`;
  return `stop its tasks for each backup: ${setting}`;
}
