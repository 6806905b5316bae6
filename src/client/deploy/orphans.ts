import { DeployError } from "../../api/client/deploy-context.ts";
import type { ServiceView } from "../../api/contract/index.ts";
import { type ParseManifestOptions, parseManifest } from "../../compose/parse-manifest.ts";
import { isJobMode, oneOffOrigin, type ServiceSpec } from "../../model/spec/index.ts";

/**
 * Returns the services that `--remove-orphans` removes: those that are in no profile of the files.
 */
export function findOrphans(
  deployed: readonly ServiceView[],
  files: ParseManifestOptions,
): readonly ServiceView[] {
  const known = listDeclaredServices(files);
  if (known === undefined) {
    throw new DeployError(
      "usage",
      "Cannot determine the orphans: the file is invalid with all profiles enabled. Omit --remove-orphans or unset COMPOSE_REMOVE_ORPHANS, and remove services by name.",
    );
  }
  return deployed.filter(({ name, spec }) => !known.has(name) && isFromFile(spec));
}

/** A hook goes with its service, and no file has a job of `skein run` or a Kubernetes workload. */
function isFromFile(spec: ServiceSpec): boolean {
  return spec.owner === undefined && spec.hook === undefined && oneOffOrigin(spec) === undefined;
}

/** The services of all profiles. Undefined if the profiles cannot be read together. */
export function listDeclaredServices(files: ParseManifestOptions): ReadonlySet<string> | undefined {
  const parsed = parseManifest({ ...files, profiles: ["*"] });
  return parsed.kind === "invalid"
    ? undefined
    : new Set(parsed.manifest.services.map(({ name }) => name));
}

/** False for a job without a schedule, which ends by itself, and for a Kubernetes workload. */
export function isManifestService({ schedule, mode, owner }: ServiceSpec): boolean {
  return owner === undefined && (schedule !== undefined || !isJobMode(mode));
}
