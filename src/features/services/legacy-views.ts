// Adapts service views for the clients of earlier releases, which reject unknown spec fields.

import { ApiError, type ServiceView } from "../../api/contract/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { FrozenRelease } from "../../model/spec/releases/frozen-releases.ts";

/** Omits the services that such a client cannot read. */
export function toLegacyViews(
  views: readonly ServiceView[],
  release: FrozenRelease,
): ServiceView[] {
  return views.flatMap((view) => {
    const spec = specForRelease(view.spec, release);
    return spec === undefined ? [] : { ...view, spec };
  });
}

export function toLegacyView(view: ServiceView, release: FrozenRelease): ServiceView {
  const spec = specForRelease(view.spec, release);
  if (spec !== undefined) return { ...view, spec };
  const what = view.spec.owner ? "is a Kubernetes workload" : "has newer settings";
  throw new ApiError(
    "conflict",
    `Service ${view.namespace}/${view.name} ${what}, which Skein ${release.name} cannot read. Upgrade this client.`,
  );
}

/** The spec without the settings that a release lacks, or undefined if it is no spec without them. */
export function specForRelease(spec: ServiceSpec, release: FrozenRelease): ServiceSpec | undefined {
  const { known } = release.spec.compare(spec);
  // The client would take a Kubernetes workload for an orphan of a Compose project.
  const losesOwner = spec.owner !== undefined && known?.owner === undefined;
  return losesOwner ? undefined : known;
}
