// Waits briefly for new certificates after `skein up`, so that it can print HTTPS URLs.

import { setTimeout as sleep } from "node:timers/promises";
import type { RouteView, ServiceView } from "../../api/contract/index.ts";
import { pluralize } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";

/** Issuance usually takes a few seconds. */
const timeoutMs = 15_000;
const pollMs = 500;
const maxWarnings = 5;

/**
 * Returns the services with their final URLs. Warns about missing certificates: theirs, and those
 * of `routeObjects`, such as `Ingress shop/web`, whose backends may be deployed separately.
 */
export async function awaitCertificates(
  session: Session,
  services: readonly ServiceView[],
  routeObjects: readonly string[] = [],
): Promise<readonly ServiceView[]> {
  const { client, signal } = session;
  const served = new Set(
    services.flatMap(({ endpoints }) => endpoints.filter(isUrl)).map(toHostAndPath),
  );
  if (served.size === 0 && routeObjects.length === 0) return services;
  const isDeployed = ({ urls, keys }: RouteView) =>
    urls.some((url) => served.has(toHostAndPath(url))) ||
    routeObjects.some((object) => object === keys["object"]);
  const fetchRoutes = async () => {
    // Best effort: the deploy has succeeded, even if the daemon has since become unreachable.
    const all = await client.call("listRoutes", { signal }).catch(() => []);
    return all.filter(isDeployed);
  };
  let routes = await fetchRoutes();
  for (let waitedMs = 0; routes.some(isPending) && waitedMs < timeoutMs; waitedMs += pollMs) {
    await sleep(pollMs, undefined, { signal });
    routes = await fetchRoutes();
  }
  const warnings = [...new Set(routes.flatMap(formatWarnings))];
  const more = warnings.splice(maxWarnings).length;
  if (more > 0)
    warnings.push(`similar problems for ${pluralize(more, "more name")}. See: skein route ls`);
  for (const warning of warnings) session.note(`warning: ${warning}\n`);
  const finalUrls = Map.groupBy(
    routes.flatMap(({ urls }) => urls),
    toHostAndPath,
  );
  return services.map((view) => {
    const endpoints = view.endpoints.flatMap(
      (endpoint) => finalUrls.get(toHostAndPath(endpoint)) ?? endpoint,
    );
    return { ...view, endpoints: [...new Set(endpoints)] };
  });
}

function isUrl(endpoint: string): boolean {
  return endpoint.includes("://");
}

/** Identifies a route. Its scheme and port change when it gets a certificate. */
function toHostAndPath(url: string): string {
  return url.replace(/^https?:\/\/([^/:]*)(?::\d+)?/, "$1");
}

function isPending({ certificate }: RouteView): boolean {
  return certificate?.state === "pending";
}

function formatWarnings(route: RouteView): readonly string[] {
  const { host, certificate: { problem, endsAt } = {} } = route;
  const until = endsAt === undefined ? "" : `, valid until ${endsAt.slice(0, 10)}`;
  if (problem !== undefined)
    return [`the certificate of ${host}${until}: ${problem.cause} ${problem.remedy}`];
  return isPending(route) ? [`${host} has no certificate yet. See: skein route ls`] : [];
}
