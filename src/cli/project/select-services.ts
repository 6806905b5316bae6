import { findClosestMatch } from "../../lib/did-you-mean.ts";
import { containersOf, isHookOf, type Manifest, type ServiceSpec } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";

/**
 * Selects the named services of a manifest, or all without names. A container's name selects its
 * pod. The hooks of the selected services follow them.
 *
 * @throws CliError `not_found`
 */
export function selectServices(
  { namespace, services }: Manifest,
  names: readonly string[],
): readonly ServiceSpec[] {
  if (names.length === 0) return services;
  const found = names.map((name) => {
    const spec = services.find(
      (each) => namesOf(each).includes(name) || name === `${namespace}/${each.name}`,
    );
    if (spec !== undefined) return spec;
    if (/\.ya?ml$/.test(name)) {
      const message = `The Compose file has no service "${name}". A file is named with -f, as in -f ${name}`;
      throw new CliError("not_found", message);
    }
    const known = services.map((each) => each.name);
    const suggestion = findClosestMatch(name, known);
    const remedy =
      suggestion === undefined
        ? `Name one of: ${known.join(", ")}`
        : `Did you mean "${suggestion}"?`;
    throw new CliError("not_found", `The Compose file has no service "${name}". ${remedy}`, {
      reason: suggestion === undefined ? undefined : "has_suggestion",
    });
  });
  const hooks = services.filter((job) => found.some((spec) => isHookOf(job, spec)));
  return [...new Set([...found, ...hooks])];
}

function namesOf({ name, template }: ServiceSpec): readonly string[] {
  return [name, ...containersOf(template).flatMap((each) => each.name || [])];
}
