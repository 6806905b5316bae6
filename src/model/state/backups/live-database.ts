// Says which backups have read a running database, and what to add so that they are safe.

import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { ClusterState } from "../cluster-state.ts";
import { listMountingContainers } from "./backup-command.ts";
import type { Database } from "./backup-status.ts";
import type { VolumeBackup } from "./coverage.ts";

export const databaseNames: Readonly<Record<Database["type"], string>> = {
  postgres: "PostgreSQL",
  mysql: "MariaDB or MySQL",
  sqlite: "SQLite",
  mongodb: "MongoDB",
};

/** The database that the last backup may have stored corrupt, unless the operator accepts that. */
export function findUnsafeDatabase({ spec, status }: VolumeBackup): Database | undefined {
  return spec.acceptsLive ? undefined : status?.success?.liveDatabase;
}

/** The lines that make the next backup safe, and how to decline them. It has no final full stop. */
export function describeDatabaseRemedy(
  state: ClusterState,
  { name, kind, spec }: VolumeBackup,
  database: Database,
): string {
  if (spec.before || spec.stops) return "The next backup uses the new settings";
  const containers = listMountingContainers(state, name);
  const mount = containers.flatMap(({ storage }) => storage).find(({ isWritten }) => isWritten);
  if (mount?.spec === undefined || (kind !== "volume" && mount.binding === undefined)) {
    const include = `skein backup --include ${shellQuoteIfNeeded(name)}`;
    return `Stop its tasks for each backup with \`${include} --stop\`, or accept the risk with \`${include} --live\``;
  }
  const { target, subpath } = mount.spec;
  const file = subpath ? database.file.slice(subpath.length + 1) : database.file;
  const { command, dump } = suggestDump(database.type, target.replace(/\/+$/, ""), file);
  if (mount.binding === undefined) {
    // Compose would replace a variable with a single `$`.
    const before = `'${command.replaceAll("$", () => "$$").replaceAll("'", "''")}'`;
    return `Add a dump to the volume with \`x-backup: {before: ${before}, dump: ${dump}}\`, or accept the risk with \`x-backup: {live: true}\``;
  }
  const { claim } = mount.binding;
  const annotate = `kubectl annotate -n ${claim.namespace} pvc ${claim.name}`;
  return `Add a dump with \`${annotate} skein/backupBefore=${shellQuoteIfNeeded(command)} skein/backupDump=${shellQuoteIfNeeded(dump)}\`, or accept the risk with \`${annotate} skein/backupLive=true\``;
}

/**
 * The commands for the official images. Each deletes the last dump first: a command that has
 * outlived its daemon then writes to the deleted file, and not into the new dump.
 */
function suggestDump(type: Database["type"], directory: string, file: string) {
  const recipes = {
    postgres: {
      name: "dump.sql",
      program: 'pg_dumpall -U "${POSTGRES_USER:-postgres}" --clean --if-exists -f ',
    },
    mysql: {
      name: "dump.sql",
      program:
        'MYSQL_PWD="$MARIADB_PASSWORD" mariadb-dump -h 127.0.0.1 -u "$MARIADB_USER" --single-transaction --routines --events --databases "$MARIADB_DATABASE" -r ',
    },
    mongodb: { name: "dump.archive", program: "mongodump --oplog --archive=" },
  };
  const dump = `${directory}/${type === "sqlite" ? "dump.sqlite" : recipes[type].name}`;
  const quoted = shellQuoteIfNeeded(dump);
  // The application chooses the file's name, and the operator will paste this into a shell.
  const source = /^[\w./-]+$/.test(file) ? shellQuoteIfNeeded(`${directory}/${file}`) : "FILE";
  const write =
    type === "sqlite"
      ? `sqlite3 -cmd ".timeout 60000" ${source} "VACUUM INTO '${dump}'"`
      : recipes[type].program + quoted;
  return { command: `rm -f ${quoted}; ${write}`, dump };
}
