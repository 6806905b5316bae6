// Recognizes a database server from its spec. A newer version may convert the files on its first
// start, after which the older one cannot read them.

import { repositoryOf } from "./images/image-reference.ts";
import { containersOf } from "./pod.ts";
import type { MountSpec, ServiceSpec, TaskTemplate } from "./service-spec.ts";

type Container = ReturnType<typeof containersOf>[number]["template"];

const products =
  "postgres(?:ql)?|postgis|patroni|spilo|pgautoupgrade|pgvector|pgvecto-rs|timescaledb|mysqld?|mariadbd?|percona|mongo(?:db?)?|redis|valkey|keydb|elasticsearch|opensearch|clickhouse|cassandra|scylla(?:db)?|couchdb|influx(?:db?)?|neo4j|cockroach(?:db)?|etcd|mssql";
const variants =
  "server|community|enterprise|ha|stack|galera|xtradb|cluster|repmgr|sharded|oss|\\d[\\d.]*";
const poolers = "pgbouncer|pgpool2?|pgcat|proxysql|maxscale";

/** Matches `mariadb` and `mongodb-community-server`, but not `mongo-express` or `postgres-backup`. */
const serverName = new RegExp(`(?:^|[-_])(?:${products})[\\d.]*(?:[-_](?:${variants}))*$`);
const cacheName = new RegExp(`^(?:redis|valkey|keydb|dragonfly|rabbitmq)(?:-(?:${variants}))*$`);
const searchServerName = /elasticsearch|opensearch|wazuh-indexer|^elk$/;
/** Images that have a database's name, but none of its files. */
const toolName = new RegExp(
  `(?:^|[-_])(?:${poolers}|haproxy|nginx|proxy|router|sentinel|memcached|exporter|backup|wait|zabbix)(?:[-_]|$)`,
);
const poolerName = new RegExp(poolers);
const clientProgram =
  /^(?:psql|pg_dump(?:all)?|pg_restore|mysql(?:dump)?|mariadb(?:-dump)?|mongo(?:sh|dump|restore)?|(?:redis|valkey)-(?:cli|sentinel)|clickhouse-client|cqlsh|etcdctl)$/;
const dataDirectory = new RegExp(
  `^(?:/data/db|(?:/var/lib|/var/opt|/bitnami)/(?:${products})|/usr/share/(?:${products})/data)(?:/|$)`,
);
/** Files often mount settings, sockets and logs without `:ro`. */
const otherDirectory = /^\/(?:etc|run|tmp|var\/run|var\/log|docker-entrypoint-initdb\.d)(?:\/|$)/;

/**
 * Whether a container of the template keeps a database on storage that outlives it. The images of
 * databases declare a volume, so their name is enough. Other evidence needs a writable mount.
 */
export function isDatabase(template: TaskTemplate): boolean {
  return containersOf(template).some((container) => keepsDatabase(container.template));
}

/** Whether a template only passes on the connections of a database's clients. */
export function isPooler({ image }: TaskTemplate): boolean {
  return poolerName.test(baseName(repositoryOf(image)));
}

/** Whether a container is a Redis, or a fork of it, that keeps its data. */
export function isRedis(container: Container): boolean {
  const targets = container.mounts.map(({ target }) => target).filter(isDataDirectory);
  const names = [baseName(repositoryOf(container.image)), ...listPrograms(container), ...targets];
  return keepsDatabase(container) && names.some((name) => /redis|valkey|keydb/.test(name));
}

/** Whether a mount, or without one the anonymous volumes, has the entries of a cache or a queue. */
export function isCacheOrQueue(template: TaskTemplate, mount: MountSpec | undefined): boolean {
  const isCache = ({ template: { image } }: { readonly template: Container }) =>
    cacheName.test(baseName(repositoryOf(image)));
  if (!containersOf(template).every(isCache)) return false;
  if (mount === undefined) return true;
  return (
    isDataDirectory(mount.target) || /^\/(?:var\/lib|bitnami)\/rabbitmq(?:\/|$)/.test(mount.target)
  );
}

/** Whether a template's port 9200 is that of Elasticsearch or its like, even one without storage. */
export function mayBeSearchServer(template: TaskTemplate): boolean {
  const names = containersOf(template).map((each) => baseName(repositoryOf(each.template.image)));
  return isDatabase(template) || names.some((name) => searchServerName.test(name));
}

/** Removes the setting that lets a failed update roll a database back. */
export function withoutDatabaseRollback(spec: ServiceSpec): ServiceSpec {
  const { rollsBackDatabase, ...rest } = spec;
  return rollsBackDatabase ? rest : spec;
}

/** Whether databases usually have their files at this target. */
export function isDataDirectory(target: string): boolean {
  return target === "/data" || dataDirectory.test(target);
}

export function keepsDatabase(container: Container): boolean {
  const { image, mounts } = container;
  const written = mounts.filter(mayHoldData);
  if (written.some(({ target }) => dataDirectory.test(target))) return true;
  const repository = repositoryOf(image);
  const name = repository.endsWith("mssql/server") ? "mssql" : baseName(repository);
  if (toolName.test(name) || hasDisabledPersistence(container)) return false;
  const programs = listPrograms(container);
  const startsServer = programs.some((each) => serverName.test(each) && !clientProgram.test(each));
  const startsImage = startsServer || programs.some((each) => each.includes("entrypoint"));
  if (!startsImage && programs.some((each) => clientProgram.test(each))) return false;
  return serverName.test(name) || (startsServer && written.length > 0);
}

/**
 * Whether the data directory is in memory, or the container is a Redis that writes neither
 * snapshots nor a log.
 */
function hasDisabledPersistence({ mounts, command = [] }: Container): boolean {
  const isInMemory = mounts.some(({ kind, target }) => kind === "tmpfs" && isDataDirectory(target));
  if (isInMemory) return !mounts.some(mayHoldData);
  const optionOf = (name: string) => command.find((_, at) => command[at - 1] === name);
  return optionOf("--save") === "" && optionOf("--appendonly") !== "yes";
}

/** The program that a container starts, or the first word of each command in its shell script. */
function listPrograms({ entrypoint = [], command = [] }: Container): readonly string[] {
  const [program = "", ...parameters] = [...entrypoint, ...command];
  if (!/^(?:ba|a|da)?sh$/.test(baseName(program))) return [baseName(program)];
  const isPrefix = (word: string) => /^(?:exec|do|then|else|if|until|while|!|\w+=.*)?$/.test(word);
  return parameters
    .flatMap((script) => script.split(/[;&|\n]/))
    .map((line) => baseName(line.split(/\s+/).find((word) => !isPrefix(word)) ?? ""));
}

function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

export function mayHoldData({ kind, readOnly, target }: MountSpec): boolean {
  return kind !== "tmpfs" && !readOnly && !otherDirectory.test(target);
}
