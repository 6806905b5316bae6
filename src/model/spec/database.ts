// Recognizes a database server from its spec. A newer version may convert the files on its first
// start, after which the older one cannot read them.

import { repositoryOf } from "./images/image-reference.ts";
import { findDatabaseName } from "./network/database-ports.ts";
import { containersOf } from "./pod.ts";
import type { MountSpec, TaskTemplate } from "./service-spec.ts";

const products =
  "postgres(?:ql)?|postgis|pgvector|pgvecto-rs|timescaledb|mysqld?|mariadbd?|percona|mongo(?:db?)?|redis|valkey|elasticsearch|opensearch|clickhouse|cassandra|scylla|couchdb|influxd?b?|neo4j|cockroach(?:db)?|etcd|mssql";
const variants = "server|community|enterprise|ha|stack|galera|oss|\\d[\\w.]*";

/** Matches `mariadb` and `mongodb-community-server`, but not `mongo-express` or `postgres-backup`. */
const serverName = new RegExp(`^(?:[\\w.]+[-_])*(?:${products})(?:[-_]?(?:${variants}))*$`);
const dataDirectory = new RegExp(
  `^(?:/data/db|(?:/var/lib|/var/opt|/bitnami|/usr/share)/(?:${products}))(?:/|$)`,
);

/**
 * Whether a container of the template keeps a database on storage that outlives it. The images of
 * databases declare a volume, so their name is enough. Other evidence needs a writable mount.
 */
export function isDatabase(template: TaskTemplate): boolean {
  return containersOf(template).some(({ template: container }) => {
    const { image, entrypoint = [], command = [], exposedPorts, mounts } = container;
    const [program] = [...entrypoint, ...command];
    if (isServerName(repositoryOf(image))) return true;
    const written = mounts.filter(isPersistent);
    if (written.length === 0) return false;
    return (
      written.some(({ target }) => dataDirectory.test(target)) ||
      (program !== undefined && isServerName(program)) ||
      exposedPorts.some((port) => findDatabaseName(port) !== undefined)
    );
  });
}

function isServerName(path: string): boolean {
  return serverName.test(path.slice(path.lastIndexOf("/") + 1));
}

function isPersistent({ kind, readOnly }: MountSpec): boolean {
  return kind !== "tmpfs" && !readOnly;
}
