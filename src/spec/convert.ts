import { isMap, isNode, parseDocument, type YAMLMap } from "yaml";
import { interpolate } from "./interpolate.ts";
import { containersOf } from "./pod.ts";
import type { ServiceSpec } from "./service-spec.ts";
import { type Router, readTraefikLabels } from "./traefik-routers.ts";

export type Conversion = {
  readonly text: string;
  readonly converted: readonly Converted[];
  readonly left: readonly {
    readonly service: string;
    readonly what: string;
    readonly why: string;
  }[];
};

type Converted = {
  readonly service: string;
  readonly routes: readonly string[];
  readonly losses: readonly string[];
};

/**
 * Adds `x-ingress` to the text of a manifest, where Traefik's labels say the same. Nothing else of
 * the text changes. `specs`: what it means, together with the files that override it.
 */
export function convertManifest(
  text: string,
  specs: readonly ServiceSpec[],
  environment: Readonly<Record<string, string>>,
): Conversion {
  const document = parseDocument(text, { uniqueKeys: false });
  const mapOf = (service: string) => [document.getIn(["services", service])].find(isMap);
  const routed = specs
    .filter(({ ingress }) => ingress.length > 0)
    .flatMap((spec) => containersOf(spec.template).map(({ name }) => name || spec.name));
  const { routers, others } = readTraefikLabels(specs);
  const judged = routers
    .filter(({ service }) => !routed.includes(service))
    .map((router) => ({
      router,
      why: whyNot(router) ?? whyNotBeside(router, routers) ?? whyNotAt(mapOf(router.service)),
    }));
  const spell = speller(text, environment);
  const fit = judged.flatMap(({ router, why }) => (why === undefined ? router : []));
  const converted = [...Map.groupBy(fit, ({ service }) => service)].map(([service, own]) => ({
    service,
    routes: [...new Set(own.flatMap((router) => routesOf(router, spell)))],
    losses: [...new Set(own.flatMap(({ losses }) => losses))],
  }));
  const left = [
    ...judged.flatMap(({ router: { service, name }, why }) =>
      why === undefined ? [] : { service, what: `the router \`${name}\``, why },
    ),
    ...others.flatMap(({ service, labels }) =>
      labels.length === 0
        ? []
        : {
            service,
            what: labels.join(", "),
            why: "only HTTP routers of Traefik 2 and 3 are read",
          },
    ),
  ];
  const edited = converted
    .map((each) => insertion(text, mapOf(each.service), each))
    .sort((a, b) => b.at - a.at)
    .reduce((all, { at, added }) => all.slice(0, at) + added + all.slice(at), text);
  return { text: edited, converted, left };
}

function whyNot({ obstacle, isRedirect, matches, port }: Router): string | undefined {
  if (obstacle !== undefined) return obstacle;
  if (isRedirect) return "it redirects to HTTPS, which `x-ingress` does not serve";
  if (matches.some(({ host, isNarrower }) => host === undefined || isNarrower)) {
    return "its rule is not made of whole names in `Host`, and of `PathPrefix`";
  }
  return port === undefined ? "its port is not known: name it in `expose`" : undefined;
}

/** An open `/` beside a guarded `/admin` would get the requests of both. */
function whyNotBeside(router: Router, all: readonly Router[]): string | undefined {
  const rival = all.find((other) => other !== router && losesRequestsTo(other, router));
  return rival && `it would also get the requests of the router \`${rival.name}\``;
}

function losesRequestsTo(other: Router, router: Router): boolean {
  const isLeft = whyNot(other) !== undefined;
  const isSameService = other.service === router.service;
  if (other.isRedirect || (!isLeft && isSameService && other.port === router.port)) return false;
  // The usual pair: the same rule once more, to send plain HTTP on by a middleware of another file.
  const isTwin = JSON.stringify(other.matches) === JSON.stringify(router.matches);
  if (isLeft && isTwin && router.hasTls && !other.hasTls) return false;
  return router.matches.some(({ host, path = "/" }) =>
    other.matches.some(({ host: otherHost, path: otherPath = "/" }) => {
      if (otherHost === undefined ? !isSameService : otherHost !== host) return false;
      if (otherPath.startsWith(path))
        return isLeft || otherPath === path || other.priority < router.priority;
      return path.startsWith(otherPath) && other.priority >= router.priority;
    }),
  );
}

function whyNotAt(map: YAMLMap | undefined): string | undefined {
  if (map === undefined) return "its service is not written out in this file";
  return map.anchor && `others take over the keys of its service, by \`&${map.anchor}\``;
}

function routesOf({ matches, port }: Router, spell: (value: string) => string): readonly string[] {
  return matches.map(
    ({ host = "", path = "/" }) => `${spell(host)}${path === "/" ? "" : spell(path)}:${port}`,
  );
}

/** Gives a host or a path as the rules of the file write it: `shop.${DOMAIN}`. */
function speller(text: string, environment: Readonly<Record<string, string>>) {
  const spellings = new Map<string, string>();
  for (const [, written = ""] of text.matchAll(/[(,] *`([^`\n]*)`/g)) {
    const value = interpolate(written, environment);
    if (value.kind === "text") spellings.set(value.text, written);
  }
  return (value: string) => spellings.get(value) ?? value;
}

/** As the first key of the service, above the comments of the one that was. */
function insertion(text: string, map: YAMLMap | undefined, { routes, losses }: Converted) {
  const key = map?.items[0]?.key;
  const start = (isNode(key) && key.range?.[0]) || 0;
  const quoted = routes.map((route) => JSON.stringify(route));
  if (map?.flow) return { at: start, added: `"x-ingress": [${quoted.join(", ")}], ` };
  const before = text.slice(0, start).split(/(?<=\n)/);
  const indent = /^ */.exec(before.pop() ?? "")?.[0];
  while (/^\s*(?:#|$)/.test(before.at(-1) ?? ".")) before.pop();
  const end = before.at(-1)?.endsWith("\r\n") ? "\r\n" : "\n";
  const lines = [
    ...losses.map((loss) => `# Unlike under Traefik, without ${loss.replace(/\s/g, " ")}.`),
    "x-ingress:",
    ...quoted.map((route) => `  - ${route}`),
  ];
  return { at: before.join("").length, added: lines.map((line) => indent + line + end).join("") };
}
