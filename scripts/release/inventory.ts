import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../run.ts";
import { findComponents, readPackage } from "./components.ts";
import { formatLicences } from "./licences.ts";
import { formatSbom, sbomName } from "./sbom.ts";

/** Writes the SBOM and the licence texts of the bundled modules into the bundle's directory. */
export function writeInventory(directory: string, modules: readonly string[]): void {
  const components = findComponents(modules);
  writeFileSync(join(directory, "THIRD-PARTY-LICENCES"), formatLicences(components));
  writeFileSync(join(directory, sbomName), formatSbom(readPackage(root), components));
}
