import { nearest } from "../../lib/nearest.ts";
import { containersOf, type Manifest, type ServiceSpec } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";

/**
 * Selects the named services of a manifest, or all without names. A container's name selects its
 * pod.
 *
 * @throws CliError `not_found`
 */
export function namedServices(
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
      const what = `The Compose file has no service "${name}". A file is named with -f, as in -f ${name}`;
      throw new CliError("not_found", what);
    }
    const known = services.map((each) => each.name);
    const meant = nearest(name, known);
    const remedy = meant === undefined ? `It has: ${known.join(", ")}` : `Did you mean "${meant}"?`;
    throw new CliError("not_found", `The Compose file has no service "${name}". ${remedy}`, {
      reason: meant === undefined ? undefined : "has_suggestion",
    });
  });
  return [...new Set(found)];
}

export function withDependencies(
  { services }: Manifest,
  chosen: readonly ServiceSpec[],
): readonly ServiceSpec[] {
  const all = new Set(chosen);
  for (const { dependsOn = [] } of all) {
    for (const spec of services)
      if (dependsOn.some(({ service }) => service === spec.name)) all.add(spec);
  }
  return [...all];
}

function namesOf({ name, template }: ServiceSpec): readonly string[] {
  return [name, ...containersOf(template).flatMap((each) => each.name || [])];
}
