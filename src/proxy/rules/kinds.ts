import type { RouteOptions } from "../../model/spec/network/ingress-spec.ts";

/** Whether somebody would gain by reaching the replica without these rules. */
export function isGuarded(options: RouteOptions): boolean {
  const { users, rateLimit, maxBodyBytes, isInMaintenance, requestHeaders } = options;
  return (users ?? rateLimit ?? maxBodyBytes ?? isInMaintenance ?? requestHeaders) !== undefined;
}

export function movesPath({ stripsPrefix, rewrite, redirect }: RouteOptions): boolean {
  return (stripsPrefix ?? rewrite ?? redirect) !== undefined;
}

/** Whether they look on while the exchange is under way. */
export function isWatched(options: RouteOptions): boolean {
  const { users, maxBodyBytes, timeoutMs, idleTimeoutMs, compresses } = options;
  return (users ?? maxBodyBytes ?? timeoutMs ?? idleTimeoutMs ?? compresses) !== undefined;
}

/** The other options are about certificates and the choice of a replica. */
export function hasRules(options: RouteOptions): boolean {
  const { responseHeaders, hsts, trustedProxies, maintenancePage } = options;
  const other = responseHeaders ?? hsts ?? trustedProxies ?? maintenancePage;
  return other !== undefined || isGuarded(options) || movesPath(options) || isWatched(options);
}
