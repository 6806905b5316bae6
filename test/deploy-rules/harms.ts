// The harms for which a cluster may refuse a version that a new cluster accepts.

import { findOwner, type Version } from "./versions.ts";

export type Past = {
  /** The versions that are in effect. */
  readonly live: readonly Version[];
  /** The tag of the image that last ran on the files of the database. */
  readonly databaseTag: string | undefined;
  readonly hasReleases: boolean;
};

export function mayDoHarm(past: Past, version: Version): boolean {
  const { live, hasReleases } = past;
  if (live.some(isRestricted) && !isRestricted(version)) return true;
  if (live.some(hasPortOfRestrictedRoute) && findOwner(version, "port") === "api") return true;
  // A LoadBalancer has source ranges where a Compose file has an address.
  if (!hasReleases && live.some(hasLocalPort) && !hasLocalPort(version)) return true;
  return changesMajorVersion(past, version);
}

export function changesMajorVersion({ databaseTag }: Past, { database }: Version): boolean {
  if (databaseTag === undefined || database === undefined) return false;
  return Number.parseInt(databaseTag, 10) !== Number.parseInt(database, 10);
}

function isRestricted({ path, allow, users }: Version): boolean {
  const limitsNetworks = allow !== undefined && allow !== "everyone";
  return path !== undefined && (limitsNetworks || users !== undefined);
}

/** Such a port is private, and would be public on another service. */
function hasPortOfRestrictedRoute(version: Version): boolean {
  return isRestricted(version) && findOwner(version, "port") === version.name;
}

function hasLocalPort({ port, isPortLocal }: Version): boolean {
  return port !== undefined && isPortLocal;
}
