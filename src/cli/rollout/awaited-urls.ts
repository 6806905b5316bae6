import { setTimeout as sleep } from "node:timers/promises";
import type { RouteView, ServiceView } from "../../api/contract/index.ts";
import { counted } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";

/** An issuer mostly takes some seconds. */
const patienceMs = 15_000;
const pollMs = 500;
const maxWarnings = 5;

/**
 * The services of one namespace with the URLs that they have once their certificates have come.
 * Warns of those that do not come.
 */
export async function withAwaitedUrls(
  session: Session,
  services: readonly ServiceView[],
): Promise<readonly ServiceView[]> {
  const { client, signal } = session;
  const namespace = services.find(({ spec }) => spec.ingress.length > 0)?.namespace;
  if (namespace === undefined) return services;
  const ask = async () => {
    // An older daemon does not know the question, and what was submitted stands without the answer.
    const all = await client.call("listRoutes", { query: { namespace }, signal }).catch(() => []);
    return all.filter(({ service }) => services.some(({ name }) => name === service));
  };
  let routes = await ask();
  for (let waitedMs = 0; routes.some(isPending) && waitedMs < patienceMs; waitedMs += pollMs) {
    await sleep(pollMs, undefined, { signal });
    routes = await ask();
  }
  const warnings = [...new Set(routes.flatMap(warningsOf))];
  const more = warnings.splice(maxWarnings).length;
  if (more > 0) warnings.push(`the like for ${counted(more, "more name")}. See: skein route ls`);
  if (routes.some(({ urls }) => urls.some((url) => url.startsWith("https:"))))
    warnings.push(...(await oldProxies(session)));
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

/** A certificate is not enough for a URL to answer there. */
async function oldProxies({ client, signal }: Session): Promise<readonly string[]> {
  const { attention = [] } = (await client.call("status", { signal }).catch(() => undefined)) ?? {};
  const [first, ...others] = attention.filter(({ reason }) => reason === "proxy_old");
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : ` The like on ${counted(others.length, "more machine")}.`;
  return [`${first.cause}${more} See: skein status`];
}

function isPending({ certificate }: RouteView): boolean {
  return certificate?.state === "pending";
}

function warningsOf(route: RouteView): readonly string[] {
  const { host, certificate: { problem, endsAt } = {} } = route;
  const until = endsAt === undefined ? "" : `, good until ${endsAt.slice(0, 10)}`;
  if (problem !== undefined)
    return [`the certificate of ${host}${until}: ${problem.cause} ${problem.remedy}`];
  return isPending(route) ? [`${host} has no certificate yet. See: skein route ls`] : [];
}
