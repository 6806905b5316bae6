// The databases of the long tier's images that Debian does not have.

import { existsSync } from "node:fs";

/**
 * The conda-forge packages, with the programs that the images take from them. A replica set can be
 * updated from each MongoDB to the next.
 */
export const databasePrograms: Readonly<Record<string, readonly string[]>> = {
  "mongodb=7.0": ["mongod"],
  "mongodb=8.0": ["mongod"],
  "mongo-tools=100.13": ["mongodump", "mongoexport", "mongorestore", "mongostat"],
  "mysql-server=9.6": ["mysqld"],
  "mysql-client=9.6": ["mysql", "mysqladmin", "mysqlcheck", "mysqldump"],
  "postgresql=18": [
    "postgres",
    "createdb",
    "initdb",
    "pg_ctl",
    "pg_dump",
    "pg_dumpall",
    "pg_isready",
    "psql",
  ],
};

/** The other files of a package that its programs read. */
export const databaseFiles: Readonly<Record<string, readonly string[]>> = {
  "postgresql=18": [
    "lib/citext.so",
    "lib/dict_snowball.so",
    "lib/pg_stat_statements.so",
    "lib/plpgsql.so",
    "share",
  ],
};

/** Each package has its own prefix, because their libraries conflict. */
export function databasePrefix(name: string): string {
  return `/var/cache/skein-test/${name.replace("=", "-")}`;
}

export function findMissingDatabasePackages(): string[] {
  return Object.entries(databasePrograms)
    .filter(([name, [program]]) => !existsSync(`${databasePrefix(name)}/bin/${program}`))
    .map(([name]) => name);
}

/** Returns why the images of these databases cannot be built here, or undefined if they can. */
export function databasesUnavailable(): string | undefined {
  if (findMissingDatabasePackages().length === 0) return undefined;
  return "needs MongoDB, MySQL and PostgreSQL 18: npm run setup:test -- --long --yes";
}
