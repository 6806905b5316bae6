import { ingressRules } from "../../model/state/certificates/desired-certificates.ts";
import { redirectsToHttps } from "../../model/state/certificates/views.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { RoutePlan } from "../index.ts";

/** Marks the routes that redirect HTTP requests to HTTPS. */
export function withRedirects(plan: RoutePlan, state: ClusterState, nowMs: number): RoutePlan {
  const rules = ingressRules(state).filter((rule) => redirectsToHttps(state, rule, nowMs));
  if (rules.length === 0) return plan;
  const locations = new Set(rules.map(({ host, path }) => host + path));
  const hostRoutes = plan.hostRoutes.map((route) =>
    locations.has(route.host + route.path) ? { ...route, redirectsToHttps: true } : route,
  );
  return { ...plan, hostRoutes };
}

/** Returns the inputs of redirects other than services. A redirect expires with its certificate. */
export function listRedirectInputs({ https }: ClusterState, nowMs: number): readonly unknown[] {
  let valid = 0;
  for (const { record } of https?.hosts.values() ?? []) {
    if ((record.certificate?.untilMs ?? 0) > nowMs) valid += 1;
  }
  return [https, valid];
}
