// Classifies a route's options by the kind of middleware that they need.

import type { RouteOptions } from "../../model/spec/network/ingress-spec.ts";

/** Whether a client would gain anything by bypassing the route's middleware. */
export function isGuarded(options: RouteOptions): boolean {
  const { users, rateLimit, maxBodyBytes, isInMaintenance, requestHeaders } = options;
  return (users ?? rateLimit ?? maxBodyBytes ?? isInMaintenance ?? requestHeaders) !== undefined;
}

export function changesPath({ stripsPrefix, rewrite, redirect }: RouteOptions): boolean {
  return (stripsPrefix ?? rewrite ?? redirect) !== undefined;
}

/** Whether any middleware acts while the exchange is in progress. */
export function needsMiddlewareExchange(options: RouteOptions): boolean {
  const { users, maxBodyBytes, timeoutMs, idleTimeoutMs, compresses } = options;
  return (users ?? maxBodyBytes ?? timeoutMs ?? idleTimeoutMs ?? compresses) !== undefined;
}

/** Whether the route has any middleware. Its other options concern certificates and balancing. */
export function hasMiddleware(options: RouteOptions): boolean {
  const { responseHeaders, hsts, trustedProxies, maintenancePage } = options;
  const other = responseHeaders ?? hsts ?? trustedProxies ?? maintenancePage;
  return (
    other !== undefined ||
    isGuarded(options) ||
    changesPath(options) ||
    needsMiddlewareExchange(options)
  );
}
