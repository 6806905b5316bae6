// Implements `skein route ls` and `skein why URL`, which show and explain ingress routes.

import type { RouteView, UrlView } from "../../../api/contract/index.ts";
import { formatTable, formatTimeLeft } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";

const maxValueLength = 400;

/** `skein route ls` */
export async function listRoutes(session: Session): Promise<void> {
  const { client, namespace, signal } = session;
  const views = await client.call("listRoutes", { query: { namespace }, signal });
  show(session, views, () => {
    const rows = views.map((view) => [
      view.urls.at(-1) ?? "",
      `${view.namespace}/${view.service}:${view.port}`,
      view.isAsleep ? "asleep" : `${view.replicas.length}`,
      formatCertificate(view, session.now()),
      Object.keys(view.keys).join(", ") || "-",
    ]);
    const problems = views.flatMap(({ host, certificate: { problem } = {} }) =>
      problem === undefined ? [] : `\n${host}: ${problem.cause}\n  ${problem.remedy}\n`,
    );
    return (
      formatTable(["URL", "SERVICE", "READY", "CERTIFICATE", "KEYS"], rows) +
      [...new Set(problems)].join("")
    );
  });
  await warnWithoutQuorum(session);
}

/** Expands `HOST[:PORT][/PATH]` to a URL, preferring HTTPS. Undefined if it names a service. */
export async function inferRouteUrl(
  { client, signal }: Session,
  text: string,
): Promise<string | undefined> {
  if (/^(?:localhost|[\d.]+):\d+(?:\/|$)/i.test(text)) return URL.parse(`http://${text}`)?.href;
  const url = /^[\w.-]+\.[a-z][\w-]*(?:[:/]|$)/i.test(text) && URL.parse(`http://${text}`);
  if (!url) return undefined;
  const [first = ""] = text.split("/");
  const services = await client.call("listServices", { query: {}, signal });
  if (services.some(({ name }) => name === first)) return undefined;
  const routes = await client.call("listRoutes", { query: {}, signal });
  const names = [url.hostname, url.hostname.replace(/^[^.]+/, "*")];
  const hostRoutes = routes.filter(({ host }) => names.includes(host));
  const mayBeTask = services.some(({ name }) => first.startsWith(`${name}.`));
  if (hostRoutes.length === 0) return mayBeTask || routes.length === 0 ? undefined : url.href;
  const served = hostRoutes.flatMap(({ urls }) => urls.flatMap((each) => URL.parse(each) ?? []));
  const matching = served.filter(({ port }) => url.port === "" || (port || "443") === url.port);
  const { protocol, port } =
    matching.find((each) => each.protocol === "https:") ?? matching[0] ?? url;
  return Object.assign(url, { protocol, port }).href;
}

/** `skein why URL`: explains how a request is routed. Exits with 1 if it would not be served. */
export async function whyUrl(
  session: Session,
  text: string,
  flags: { readonly at?: unknown; readonly to?: unknown },
): Promise<void> {
  const url = URL.parse(text);
  if (url === null || !/^https?:$/.test(url.protocol))
    throw new CliError("usage", `"${text}" is not an HTTP or HTTPS URL. Write https://HOST/PATH`);
  if ((flags.at ?? flags.to) !== undefined)
    throw new CliError(
      "usage",
      "--at and --to are for a service, not for a URL. Leave them out, or name a service.",
    );
  const query = { url: url.origin + url.pathname + url.search };
  const view = await session.client.call("whyUrl", { query, signal: session.signal });
  show(session, view, () => formatUrlView(view, session.now()));
  if (!view.isServed) session.setExitCode(exitCode.failed);
  await warnWithoutQuorum(session);
}

function formatUrlView({ url, routes, notes }: UrlView, nowMs: number): string {
  const parts = routes.map((view) => {
    const { cause, remedy } = view.certificate?.problem ?? {};
    const replicas = view.replicas.map(({ task, node }) => `${task} on ${node}`).join(", ");
    const facts = {
      certificate: view.certificate && formatCertificate(view, nowMs),
      cause,
      remedy,
      replicas: view.isAsleep ? "asleep, the next request wakes it" : replicas || "none",
      balancing: view.replicas.length > 1 ? view.balancing : undefined,
      ...view.keys,
    };
    const rows = Object.entries(facts)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => ["", name, truncate(formatValue(value))]);
    return `${url} ${view.outcome}\n${formatTable(["", "route", `${view.host}${view.path} of ${view.namespace}/${view.service}`], rows)}`;
  });
  return [...parts, ...notes.map((note) => `${note}\n`)].join("");
}

function formatCertificate({ certificate }: RouteView, nowMs: number): string {
  if (certificate === undefined) return "-";
  const { state, issuer, endsAt } = certificate;
  if (state !== "valid" || endsAt === undefined) return state;
  return `${URL.parse(issuer)?.host ?? issuer}, expires in ${formatTimeLeft(endsAt, nowMs)}`;
}

function formatValue(value: unknown): string {
  if (typeof value !== "object" || value === null) return `${value}` || '""';
  if (Array.isArray(value)) return value.map(formatValue).join(", ");
  return Object.entries(value)
    .map(([key, inner]) => `${key}: ${formatValue(inner)}`)
    .join(", ");
}

function truncate(text: string): string {
  return text.length > maxValueLength ? `${text.slice(0, maxValueLength)}…` : text;
}
