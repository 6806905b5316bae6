// Classifies a route's options by the kind of middleware that they need.

import type { ProxyOptions } from "../../model/spec/network/ingress-spec.ts";
import { listRestrictions } from "../../model/spec/network/restrictions.ts";

/** Whether a client would gain anything by bypassing the route's middleware. */
export function isGuarded(options: ProxyOptions): boolean {
  const { rateLimit, maxBodyBytes, isInMaintenance, requestHeaders } = options;
  if (listRestrictions(options).length > 0) return true;
  return (rateLimit ?? maxBodyBytes ?? isInMaintenance ?? requestHeaders) !== undefined;
}

export function changesPath({
  stripsPrefix,
  rewrite,
  redirect,
  redirectParts,
}: ProxyOptions): boolean {
  return (stripsPrefix ?? rewrite ?? redirect ?? redirectParts) !== undefined;
}

/** Whether any middleware acts while the exchange is in progress. */
export function needsMiddlewareExchange(options: ProxyOptions): boolean {
  const { users, forwardAuth, maxBodyBytes, timeoutMs, idleTimeoutMs, compresses } = options;
  return (
    (users ?? forwardAuth ?? maxBodyBytes ?? timeoutMs ?? idleTimeoutMs ?? compresses) !== undefined
  );
}

/** Whether the route has any middleware. Its other options concern certificates and balancing. */
export function hasMiddleware(options: ProxyOptions): boolean {
  const { responseHeaders, hsts, trustedProxies, maintenancePage, cors } = options;
  const other = responseHeaders ?? hsts ?? trustedProxies ?? maintenancePage ?? cors;
  return (
    other !== undefined ||
    isGuarded(options) ||
    changesPath(options) ||
    needsMiddlewareExchange(options)
  );
}
