// Reads a database's version and data directory from its spec.

import { keepsDatabase } from "./database.ts";
import { repositoryOf, withoutPin } from "./images/image-reference.ts";
import { forceImageLabel } from "./overrides.ts";
import { containersOf } from "./pod.ts";
import type { ServiceSpec, TaskTemplate } from "./service-spec.ts";

type DatabaseVersion = {
  readonly product: string;
  /** As many as the tag gives. */
  readonly numbers: readonly number[];
};

const productNames: readonly (readonly [string, RegExp])[] = [
  [
    "PostgreSQL",
    /^(?:postgres(?:ql)?(?:-repmgr)?|postgis|pgautoupgrade|pgvector|pgvecto-rs|timescaledb(?:-ha)?)$/,
  ],
  ["MySQL", /^(?:mysql|percona)(?:-server|-xtradb-cluster)?$/],
  ["MariaDB", /^mariadb(?:-galera)?$/],
  ["MongoDB", /^mongo(?:db)?(?:-community-server|-enterprise-server)?$/],
];
/** Products whose files record the full version, so that an older patch release refuses them. */
const strictProducts = /^(?:elasticsearch|opensearch|neo4j)$/;
/** Other products whose tags are their versions. A user's own image has tags of its own. */
const otherProducts =
  /^(?:redis|valkey|clickhouse(?:-server)?|cassandra|scylla|couchdb|influxdb|cockroach|etcd)$/;

/** The variables in which the official images state their version, as in `1:11.4.2+maria~ubu2404`. */
const versionVariables: Readonly<Record<string, string>> = {
  MySQL: "MYSQL_VERSION",
  MariaDB: "MARIADB_VERSION",
  MongoDB: "MONGO_VERSION",
  redis: "REDIS_VERSION",
  valkey: "VALKEY_VERSION",
};
/** The official images, also on a mirror, and the publishers that use their paths. */
const knownPublisher =
  /^(?:docker\.io\/)?[^/]+$|(?:^|\/)(?:library|postgis|pgvector|tensorchord|timescale|supabase|mysql|percona|mongodb)\/[^/]+$/;

/** An image, with the variables that it sets if a node has read them. */
export type DatabaseImage = {
  readonly image: string;
  readonly environment?: Readonly<Record<string, string>> | undefined;
};

type Container = Pick<
  TaskTemplate,
  "image" | "environment" | "variables" | "entrypoint" | "command"
>;

/** The container that runs a template's database. */
export function findDatabaseContainer(template: TaskTemplate): TaskTemplate | undefined {
  const servers = containersOf(template).filter(
    (each) => each.role !== "init" && keepsDatabase(each.template),
  );
  return (servers.find(({ role }) => role === "main") ?? servers[0])?.template;
}

/** Sets the label that overrides the checks of the spec's database image. */
export function withForcedImage(spec: ServiceSpec): ServiceSpec {
  const image = findDatabaseContainer(spec.template)?.image;
  if (image === undefined) return spec;
  return { ...spec, labels: { ...spec.labels, [forceImageLabel]: withoutPin(image) } };
}

/** Undefined for an image of unknown name. */
export function parseDatabaseVersion(
  image: string,
  environment: DatabaseImage["environment"] = {},
): DatabaseVersion | undefined {
  const major = environment["PG_MAJOR"];
  if (major) return { product: "PostgreSQL", numbers: parsePostgresMajor("postgres", major) };
  const repository = repositoryOf(image);
  const name = repository.slice(repository.lastIndexOf("/") + 1);
  const tag = withoutPin(image).slice(repository.length + 1);
  const isOther = strictProducts.test(name) || otherProducts.test(name);
  const product = isOther ? name : productNames.find(([, names]) => names.test(name))?.[0];
  if (product === undefined) return undefined;
  if (product === "PostgreSQL") return { product, numbers: parsePostgresMajor(name, tag) };
  const stated = environment[versionVariables[product] ?? ""] ?? tag;
  const version = /^(?:v|\d:)?(\d+(?:\.\d+){0,2})/.exec(stated)?.[1];
  return { product, numbers: version?.split(".").map(Number) ?? [] };
}

/** The tags of extensions begin with the extension's version, and name PostgreSQL's as `pg17`. */
function parsePostgresMajor(name: string, tag: string): readonly number[] {
  const pattern = /^(?:post|pgauto)/.test(name)
    ? /^(9\.\d|[1-4]\d)(?!\d)/
    : /(?:^|-)pg(9\.\d|\d\d)(?!\d)/;
  return pattern.exec(tag)?.[1]?.split(".").map(Number) ?? [];
}

/**
 * Compares the file formats of two images. `same`: each can read the other's files. `unknown`: the
 * images do not tell, as with the tag `latest` alone.
 */
export function compareFileFormats(
  own: DatabaseImage,
  other: DatabaseImage,
): "older" | "same" | "newer" | "unknown" {
  const [a, b] = [own, other].map(({ image, environment }) =>
    parseDatabaseVersion(image, environment),
  );
  if (a === undefined || a.product !== b?.product) return "unknown";
  for (let at = 0; at < countFormatNumbers(b); at += 1) {
    const [left, right] = [a.numbers[at], b.numbers[at]];
    if (left === undefined || right === undefined) return "unknown";
    if (left !== right) return left < right ? "older" : "newer";
  }
  return "same";
}

/** How many numbers of a version determine its file format. */
function countFormatNumbers({ product, numbers: [major, minor] }: DatabaseVersion): number {
  if (product === "PostgreSQL") return major === 9 ? 2 : 1;
  const isStrict = product === "MySQL" ? major === 8 && minor === 0 : strictProducts.test(product);
  return isStrict ? 3 : 2;
}

/** Whether an image converts the files of an older PostgreSQL, as pgautoupgrade does. */
export function upgradesFiles({ image, environment }: DatabaseImage): boolean {
  const name = withoutPin(image).split("/").at(-1) ?? "";
  return /(?:^pgauto|[-_])upgrade(?:[-_:]|$)/.test(name) || environment?.["PGTARGET"] !== undefined;
}

/**
 * The data directory that a spec gives its database. A pod's may refer to values that only its
 * start resolves, and then has a `$`.
 */
export function findDeclaredDataPath(container: Container): string | undefined {
  const { image, environment, variables = [], entrypoint = [], command = [] } = container;
  const words = [...entrypoint, ...command].join(" ");
  const option = /--(?:datadir|dbpath)[= ]["']?([^\s"']+)/.exec(words)?.[1];
  // Services often share one file of variables.
  if ((parseDatabaseVersion(image)?.product ?? "PostgreSQL") !== "PostgreSQL") return option;
  const source = variables.findLast(({ name }) => name === "PGDATA")?.source;
  if (source !== undefined) return source.kind === "text" ? source.text : "$(PGDATA)";
  return environment["PGDATA"] ?? option;
}

/** The directory of a database's files in its container. Undefined if it is not known. */
export function findDataPath(
  container: Container,
  imageEnvironment: DatabaseImage["environment"] = {},
): string | undefined {
  const path = findDeclaredDataPath(container) ?? imageEnvironment["PGDATA"];
  if (path === undefined) return findDefaultDataPath(container.image);
  return /^\/[^$]*$/.test(path) ? path : undefined;
}

function findDefaultDataPath(image: string): string | undefined {
  const { product, numbers: [major] = [] } = parseDatabaseVersion(image) ?? {};
  const isBitnami = /(?:^|\/)bitnami\w*\//.test(image);
  if (!isBitnami && !knownPublisher.test(repositoryOf(image))) return undefined;
  switch (product) {
    case "PostgreSQL":
      if (isBitnami) return "/bitnami/postgresql/data";
      if (repositoryOf(image).endsWith("timescaledb-ha")) return "/home/postgres/pgdata/data";
      if (major === undefined) return undefined;
      return major < 18 ? "/var/lib/postgresql/data" : `/var/lib/postgresql/${major}/docker`;
    case "MySQL":
    case "MariaDB":
      return isBitnami ? `/bitnami/${product.toLowerCase()}/data` : "/var/lib/mysql";
    case "MongoDB":
      return isBitnami ? "/bitnami/mongodb/data/db" : "/data/db";
    default:
      return undefined;
  }
}

/** The innermost mount that contains a path, and the path from the root of its volume. */
export function resolveMountedPath<Mount extends { target: string; subpath?: string | undefined }>(
  mounts: readonly Mount[],
  path: string,
): { readonly mount: Mount; readonly directory: string } | undefined {
  const parts = splitPath(path);
  const mount = mounts
    .filter(({ target }) => splitPath(target).every((part, at) => part === parts[at]))
    .sort((a, b) => splitPath(a.target).length - splitPath(b.target).length)
    .at(-1);
  if (mount === undefined) return undefined;
  const inside = parts.slice(splitPath(mount.target).length);
  return { mount, directory: `/${[...splitPath(mount.subpath ?? ""), ...inside].join("/")}` };
}

function splitPath(path: string): readonly string[] {
  return path.split("/").filter((part) => part !== "" && part !== ".");
}
