import type { ServiceSpec } from "../../model/spec/index.ts";
import { ownersOf } from "../../model/state/admission/owners.ts";
import { isNamedAfter, resourceKey } from "../../model/state/admission/resource.ts";
import { resourceUses } from "../../model/state/admission/resource-uses.ts";
import type { ClusterState } from "../../model/state/index.ts";

/** Warns when a generated name is taken: `shop_eu_data` may be `eu_data` of the project `shop`. */
export function foreignOwnerNotices(
  specs: readonly ServiceSpec[],
  state: ClusterState,
): readonly string[] {
  const notices = specs.flatMap((spec) =>
    resourceUses(spec).flatMap((use) => {
      if (use.kind === "dns" || use.isExternal || !isNamedAfter(use, spec.namespace)) return [];
      const owner = ownersOf(state).get(resourceKey(use))?.namespace ?? spec.namespace;
      return owner === spec.namespace
        ? []
        : `The ${resourceKey(use)} belongs to another namespace, which shares it with ${spec.namespace}. To keep them apart, give it another name. See: skein owner ls`;
    }),
  );
  return [...new Set(notices)];
}
