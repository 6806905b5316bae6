import { renderBalance } from "./balance.ts";
import { renderHttps } from "./ingress-https.ts";
import { renderRouteOptions } from "./ingress-options.ts";
import { present } from "./render-values.ts";
import type { IngressRule, Json, ServiceSpec } from "./service-spec.ts";

/** All keys of a manifest that bear on the requests of one rule. */
export function routeKeys(
  spec: ServiceSpec,
  { https, options }: IngressRule,
): Record<string, Json> {
  return present({
    ...renderHttps(https),
    ...renderRouteOptions(options),
    "x-balance": renderBalance(spec),
  });
}
