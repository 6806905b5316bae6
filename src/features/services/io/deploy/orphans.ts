import { DeployError } from "../../../../api/client/deploy-context.ts";
import type { ServiceView } from "../../../../api/contract/index.ts";
import { type ParseManifestOptions, parseManifest } from "../../../../compose/parse-manifest.ts";
import { isJobMode, type ServiceSpec } from "../../../../model/spec/index.ts";

/**
 * Returns the services that `--remove-orphans` removes: those that are in no profile of the files.
 */
export function orphansAmong(
  present: readonly ServiceView[],
  files: ParseManifestOptions,
): readonly ServiceView[] {
  const known = namesInFiles(files);
  if (known === undefined) {
    throw new DeployError(
      "usage",
      "Cannot determine the orphans: the file is invalid with all profiles enabled. Omit --remove-orphans, and remove services by name.",
    );
  }
  return present.filter(({ name, spec }) => !known.has(name) && isOfAFile(spec));
}

/** The services of all profiles. Undefined if the profiles cannot be read together. */
export function namesInFiles(files: ParseManifestOptions): ReadonlySet<string> | undefined {
  const whole = parseManifest({ ...files, profiles: ["*"] });
  return whole.kind === "invalid"
    ? undefined
    : new Set(whole.manifest.services.map(({ name }) => name));
}

/** False for a one-off job, such as `skein run` creates. */
export function isOfAFile({ schedule, mode }: ServiceSpec): boolean {
  return schedule !== undefined || !isJobMode(mode);
}
