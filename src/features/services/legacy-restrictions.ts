// Hides the route restrictions that an earlier CLI cannot read, and keeps them when it deploys.

import type { ServiceSpec } from "../../model/spec/index.ts";
import { hasNewerRestriction } from "../../model/spec/network/restrictions.ts";

export function withoutNewerRestrictions(spec: ServiceSpec): ServiceSpec {
  const ingress = spec.ingress.map((rule) => {
    const { allow, forwardAuth, ...options } = rule.options ?? {};
    return allow || forwardAuth ? { ...rule, options } : rule;
  });
  return { ...spec, ingress };
}

export function withRestrictionsOf(
  deployed: ServiceSpec | undefined,
  spec: ServiceSpec,
): ServiceSpec {
  const restricted = deployed?.ingress.filter(hasNewerRestriction) ?? [];
  const ingress = spec.ingress.map((rule) => {
    const same = restricted.find(({ host, path }) => host === rule.host && path === rule.path);
    if (same?.options === undefined) return rule;
    const { allow, forwardAuth } = same.options;
    const kept = { ...(allow && { allow }), ...(forwardAuth && { forwardAuth }) };
    return { ...rule, options: { ...kept, ...rule.options } };
  });
  return { ...spec, ingress };
}
