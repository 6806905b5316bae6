// Refuses a commit that leaves a restricted path to an open route. The API would close the path with
// a placeholder, since it sees one object at a time, but no commit has asked for that.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { publicAnnotation } from "../../../features/kubernetes/routes/public-annotation.ts";
import {
  createRouteFinder,
  describeOpening,
  isPlaceholderRoute,
  listOpenedRoutes,
} from "../../../features/services/review/opened-routes.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { withoutObject } from "../../../model/state/objects/edit-objects.ts";
import { describeObject, recordsOf } from "../../../model/state/objects/stored-object.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";

/** `after` is the result of the commit's dry run. */
export function checkOpenedRoutes(before: ClusterState, after: ClusterState): void {
  const placeholders = [...recordsOf(after, "route").values()].filter(isPlaceholder);
  if (placeholders.length === 0) return;
  const findRoute = createRouteFinder(after);
  for (const { old } of listOpenedRoutes(before, placeholders.reduce(withoutObject, after))) {
    const { rule } = old;
    const route = findRoute(rule);
    // An opening that was confirmed gets no placeholder.
    if (rule.object === undefined || route === undefined || !isPlaceholderRoute(after, route))
      continue;
    const confirmation = `by first committing the annotation ${publicAnnotation}: "true" on the ${describeObject(rule.object)}.`;
    throw new DeployError("conflict", describeOpening(hostRouteName(rule), confirmation));
  }
}
