// The current Docker Compose, for the tests that take over a project and hand it back.

import { existsSync } from "node:fs";

export const composePrefix = "/var/cache/skein-test/compose";

/** Debian 12's Compose 1.29 cannot recreate a container on Docker 25 or newer. */
export const composeProgram = `${composePrefix}/bin/docker-compose`;

export function findMissingComposePackages(): string[] {
  return existsSync(composeProgram) ? [] : ["docker-compose=5"];
}
