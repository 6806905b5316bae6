// The MongoDB servers of the long tier's images. Debian has none.

import { existsSync } from "node:fs";

/** The conda-forge packages. A replica set can be updated from each to the next. */
const packages = ["mongodb=7.0", "mongodb=8.0"];

/** Each version needs its own prefix, because their libraries conflict. */
export function mongodbPrefix(name: string): string {
  return `/var/cache/skein-test/${name.replace("=", "-")}`;
}

export function findMissingMongodbPackages(): string[] {
  return packages.filter((name) => !existsSync(`${mongodbPrefix(name)}/bin/mongod`));
}

/** Returns why the MongoDB images cannot be built here, or undefined if they can. */
export function mongodbUnavailable(): string | undefined {
  if (findMissingMongodbPackages().length === 0) return undefined;
  return "needs MongoDB: npm run setup:test -- --long --yes";
}
