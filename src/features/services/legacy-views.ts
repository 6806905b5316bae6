// Adapts service views for the clients of earlier releases, which reject unknown spec fields.

import type { LegacyRelease } from "../../api/contract/http.ts";
import { ApiError, type ServiceView } from "../../api/contract/index.ts";
import { type ServiceSpec, toLegacySpec } from "../../model/spec/index.ts";
import { withoutNewerContainerSettings } from "./legacy-containers.ts";
import { withoutNewerProtection } from "./legacy-protection.ts";
import { withoutNewerRestrictions } from "./legacy-restrictions.ts";

/** Omits Kubernetes workloads, which such a client would take for orphans of a Compose project. */
export function toLegacyViews(
  views: readonly ServiceView[],
  release: LegacyRelease,
): ServiceView[] {
  return views.flatMap((view) => (isReadable(view, release) ? toLegacyView(view, release) : []));
}

function isReadable({ spec }: ServiceView, release: LegacyRelease): boolean {
  return spec.owner === undefined || release === "0.3";
}

export function toLegacyView(view: ServiceView, release: LegacyRelease): ServiceView {
  if (!isReadable(view, release))
    throw new ApiError(
      "conflict",
      `Service ${view.namespace}/${view.name} is a Kubernetes workload, which Skein ${release} cannot read. Upgrade this client.`,
    );
  return { ...view, spec: specForRelease(view.spec, release) };
}

export function specForRelease(current: ServiceSpec, release: LegacyRelease): ServiceSpec {
  const spec = withoutNewerRestrictions(current);
  if (release === "0.1") return toLegacySpec(spec).spec;
  if (release === "0.3") return withoutNewerContainerSettings(withoutNewerProtection(spec));
  const { balance, template } = spec;
  const pod = template.pod && {
    ...template.pod,
    others: template.pod.others.map((each) => ({ ...each, volumeSources: undefined })),
  };
  const volumes = Object.entries(spec.volumes ?? {}).map(
    ([name, { replication: _replication, backup: _backup, coverage: _coverage, ...known }]) => [
      name,
      known,
    ],
  );
  return {
    ...spec,
    ...(spec.volumes && { volumes: Object.fromEntries(volumes) }),
    ingress: spec.ingress.map((rule) => {
      const { logsAccess, ...options } = rule.options ?? {};
      return logsAccess ? { ...rule, options } : rule;
    }),
    balance: balance && { ...balance, locality: undefined },
    template: { ...template, pod, volumeSources: undefined },
  };
}
