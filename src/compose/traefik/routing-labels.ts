// Warns about routing labels for Traefik, Caddy or nginx-proxy, and suggests the equivalent
// `x-ingress`.

import { readBoolean } from "../../model/spec/scalars.ts";
import type { Json, ServiceSpec } from "../../model/spec/service-spec.ts";
import type { CompiledService } from "../compile/compile-service.ts";
import { convertibleEntries } from "./convert.ts";
import type { ProjectFiles } from "./mounted-files.ts";

type Texts = Readonly<Record<string, string>>;

/** Matches the Traefik and Caddy labels that define a route's host. */
const routingLabel =
  /^(?:traefik\.(?:(?:http|tcp)\.routers\..+|(?:.+\.)?frontend)\.rule|caddy(?:_\d+)?)$/i;

/** Reports each service that another proxy would route to, but Skein does not. */
export function reportRoutingLabels(
  services: readonly CompiledService[],
  {
    project,
    usesTraefikLabels,
  }: { readonly project: ProjectFiles; readonly usesTraefikLabels: boolean },
): void {
  let converted: ReadonlyMap<string, readonly Json[]> | undefined;
  const findEntries = ({ name }: ServiceSpec) => {
    converted ??= convertibleEntries(
      services.map(({ spec }) => spec),
      project,
    );
    return converted.get(name);
  };
  for (const { spec, section, position } of services) {
    if (spec.ingress.length > 0) continue;
    const report = (key: string, source: string, hint: string) =>
      section.diagnostics.notice(
        section.has(key) ? section.positionOf(key) : position,
        `Skein does not route to \`${spec.name}\` by its ${source}`,
        hint,
      );
    const labels = { ...spec.template.labels, ...spec.labels };
    const isTraefikOff = usesTraefikLabels || readBoolean(labels["traefik.enable"] ?? "") === false;
    const found = Object.keys(labels).find(
      (name) => routingLabel.test(name) && (isCaddy(name) || !isTraefikOff),
    );
    if (found !== undefined) {
      const hint = isCaddy(found)
        ? caddyHint(labels)
        : traefikHint(found, labels, findEntries(spec));
      const condition = /^traefik\.http\./i.test(found)
        ? " without the top-level line `x-ingress-from: traefik`"
        : "";
      report(
        Object.hasOwn(spec.labels, found) ? "deploy" : "labels",
        `label \`${found}\`${condition}`,
        hint,
      );
    } else if (spec.template.environment["VIRTUAL_HOST"]) {
      report("environment", "variable `VIRTUAL_HOST`", nginxHint(spec));
    }
  }
}

function isCaddy(label: string): boolean {
  return /^caddy/i.test(label);
}

/** `others` are settings that the entries do not cover, and that may restrict access. */
function formatHint(entries: readonly Json[], others: readonly string[] = []): string {
  const written = JSON.stringify(entries, undefined, 1)
    .replace(/\n */g, " ")
    .replace(/([[{]) | ([\]}])/g, "$1$2");
  const rest = others.map((name) => `\`${name}\``).join(", ");
  return `write \`x-ingress: ${written}\`${rest && `, which omits ${rest}`}`;
}

function traefikHint(found: string, labels: Texts, entries: readonly Json[] | undefined): string {
  if (/^traefik\.tcp\./i.test(found)) return "publish its port with `ports`";
  if (!/^traefik\.http\./i.test(found)) {
    const hosts = splitList(/^Host:([^;]+)$/.exec(labels[found] ?? "")?.[1] ?? "HOST");
    const port = labels[found.replace(/frontend\.rule$/, "port")] ?? "PORT";
    const others = Object.keys(labels).filter(
      (name) => name !== found && name.includes(".frontend."),
    );
    return formatHint(
      hosts.map((host) => `${host}:${port}`),
      others,
    );
  }
  if (entries === undefined) return "`skein convert` explains what its `x-ingress` needs";
  // Keep passwords and headers out of CI logs.
  if (/"(?:\w+_auth|\w+_headers)":/.test(JSON.stringify(entries))) {
    return "`skein convert` writes the equivalent `x-ingress`";
  }
  return `${formatHint(entries)}, or see \`skein convert\``;
}

/** Reads caddy-docker-proxy labels: `caddy: HOST` and `caddy.reverse_proxy: "{{upstreams 80}}"`. */
function caddyHint(labels: Texts): string {
  const names = Object.keys(labels);
  const entries = names
    .filter((name) => isCaddy(name) && routingLabel.test(name))
    .flatMap((site) => {
      const upstream = /^{{\s*upstreams(?: http)?(?: (\d+))?\s*}}$/.exec(
        labels[`${site}.reverse_proxy`] ?? "",
      );
      const port = upstream === null ? "PORT" : (upstream[1] ?? 80);
      return splitList(labels[site] || "HOST").map(
        (host) => `${host.replace(/^https?:\/\/|:\d+$/g, "") || "HOST"}:${port}`,
      );
    });
  const directives = names.flatMap(
    (name) => /^caddy(?:_\d+)?\.(?!reverse_proxy$)[^.]+/.exec(name) ?? [],
  );
  return formatHint([...new Set(entries)], [...new Set(directives)]);
}

/** nginx-proxy defaults to the only exposed port, which may be declared only in the image. */
function nginxHint({ template: { environment, exposedPorts } }: ServiceSpec): string {
  const { VIRTUAL_HOST: hosts = "", VIRTUAL_PATH: path = "", VIRTUAL_PORT: named } = environment;
  const port = named || (exposedPorts.length === 1 ? exposedPorts[0] : "PORT");
  return formatHint(
    splitList(hosts).map((host) => `${host}${path.replace(/\/$/, "")}:${port}`),
    ["VIRTUAL_DEST", "VIRTUAL_PROTO", "NETWORK_ACCESS"].filter((name) => name in environment),
  );
}

function splitList(text: string): readonly string[] {
  return text.match(/[^\s,]+/g) ?? [];
}
