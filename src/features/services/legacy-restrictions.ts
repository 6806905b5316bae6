// Keeps the route options that an earlier CLI cannot read, such as restrictions, when it deploys.

import type { Outline } from "../../lib/outline.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";

export function keepRouteOptions(
  deployed: ServiceSpec | undefined,
  sent: ServiceSpec,
  outline: Outline,
): ServiceSpec {
  const ingress = sent.ingress.map((rule) => {
    const same = deployed?.ingress.find(
      ({ host, path }) => host === rule.host && path === rule.path,
    );
    if (same?.options === undefined || outline.allows(same.options)) return rule;
    return { ...rule, options: outline.copyUnknown(same.options, rule.options ?? {}) };
  });
  return { ...sent, ingress };
}
