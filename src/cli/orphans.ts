import type { ServiceView } from "../api/index.ts";
import { isJobMode, type ParseManifestOptions, parseManifest } from "../spec/index.ts";
import { CliError } from "./cli-error.ts";

/**
 * What `--remove-orphans` takes of a namespace's services: those that no profile of the files has.
 * A job that runs once, as `skein run` makes them, belongs to no file and stays.
 */
export function orphansAmong(
  present: readonly ServiceView[],
  files: ParseManifestOptions,
): readonly ServiceView[] {
  const whole = parseManifest({ ...files, profiles: ["*"] });
  if (whole.kind === "invalid") {
    throw new CliError(
      "usage",
      "The profiles of the file cannot be read together, so it is not known what is left over. Leave --remove-orphans out, and remove services by name.",
    );
  }
  const known = new Set(whole.manifest.services.map(({ name }) => name));
  return present.filter(
    ({ name, spec }) => !known.has(name) && (spec.schedule !== undefined || !isJobMode(spec.mode)),
  );
}
