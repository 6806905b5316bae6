// The programs that check the workflow file and the SBOM.

import { existsSync } from "node:fs";

export const releaseToolsPrefix = "/var/cache/skein-test/release";
export const actionlintPath = `${releaseToolsPrefix}/bin/actionlint`;
/** It has CycloneDX's own library, which contains the official schemas. */
export const pythonPath = `${releaseToolsPrefix}/bin/python`;

export function findMissingReleasePackages(): string[] {
  if (existsSync(actionlintPath) && existsSync(pythonPath)) return [];
  return ["actionlint=1", "cyclonedx-python-lib=7", "jsonschema=4"];
}
