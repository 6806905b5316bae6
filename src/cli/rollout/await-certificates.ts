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
 * Returns the services of one namespace with their final URLs. Warns about missing certificates.
 */
export async function awaitCertificates(
  session: Session,
  services: readonly ServiceView[],
): Promise<readonly ServiceView[]> {
  const { client, signal } = session;
  const namespace = services.find(({ spec }) => spec.ingress.length > 0)?.namespace;
  if (namespace === undefined) return services;
  const fetchRoutes = async () => {
    // Best effort: an older daemon lacks the route.
    const all = await client.call("listRoutes", { query: { namespace }, signal }).catch(() => []);
    return all.filter(({ service }) => services.some(({ name }) => name === service));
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
  if (routes.some(({ urls }) => urls.some((url) => url.startsWith("https:"))))
    warnings.push(...(await checkOldProxies(session)));
  for (const warning of warnings) session.note(`warning: ${warning}\n`);
  return services.map((view) => {
    const urls = view.spec.ingress.flatMap(
      ({ host, path }) =>
        routes.find((each) => each.host === host && each.path === path)?.urls ?? [],
    );
    const ports = view.endpoints.filter((endpoint) => !endpoint.includes("://"));
    return urls.length === 0 ? view : { ...view, endpoints: [...ports, ...urls] };
  });
}

/** Warns about proxies that predate an upgrade, where a certificate alone does not enable HTTPS. */
async function checkOldProxies({ client, signal }: Session): Promise<readonly string[]> {
  const { attention: alerts = [] } =
    (await client.call("status", { signal }).catch(() => undefined)) ?? {};
  const [first, ...others] = alerts.filter(({ reason }) => reason === "proxy_old");
  if (first === undefined) return [];
  const more =
    others.length === 0 ? "" : ` This also affects ${pluralize(others.length, "more node")}.`;
  return [`${first.cause}${more} See: skein status`];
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
