import { isMap, isNode, parseDocument, type YAMLMap } from "yaml";
import { containersOf } from "../../model/spec/pod.ts";
import type { Json, ServiceSpec } from "../../model/spec/service-spec.ts";
import { type Entry, entriesOf, entryLines, speller } from "./convert-entries.ts";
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
  const spell = speller(document, environment);
  const fit = judged.flatMap(({ router, why }) => (why === undefined ? router : []));
  const converted = [...Map.groupBy(fit, ({ service }) => service)].map(([service, own]) => ({
    service,
    entries: entriesOf(own, spell),
    losses: [...new Set(own.flatMap(({ losses }) => losses))],
  }));
  const left = [
    ...judged.flatMap(({ router, why }) =>
      why === undefined || isTakenOver(router, fit)
        ? []
        : { service: router.service, what: `the router \`${router.name}\``, why },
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
  return {
    text: edited,
    converted: converted.map(({ service, entries, losses }) => ({
      service,
      routes: entries.map(({ route }) => route),
      losses,
    })),
    left,
  };
}

/** The `x-ingress` of each service whose routers can all be converted. */
export function convertibleEntries(
  specs: readonly ServiceSpec[],
): ReadonlyMap<string, readonly Json[]> {
  const routers = readTraefikLabels(specs).routers.map(
    (each): Router => ({ ...each, port: each.port ?? "PORT" }),
  );
  const fit = routers.filter((each) => (whyNot(each) ?? whyNotBeside(each, routers)) === undefined);
  const entries = new Map<string, readonly Json[]>();
  for (const [service, own] of Map.groupBy(routers, (router) => router.service)) {
    const needed = own.filter((router) => !isTakenOver(router, fit));
    if (needed.length === 0 || !needed.every((router) => fit.includes(router))) continue;
    entries.set(
      service,
      entriesOf(needed, (value) => value).map(({ written }) => written),
    );
  }
  return entries;
}

/** One that only sends people to HTTPS has nothing left to do where the route there does so. */
function isTakenOver({ isRedirect, matches }: Router, fit: readonly Router[]): boolean {
  const secure = fit.flatMap((router) => (router.servesPlain === false ? router.matches : []));
  return (
    isRedirect &&
    matches.every(({ host }) => secure.some((each) => each.host === (host ?? each.host)))
  );
}

function whyNot({ obstacle, isRedirect, matches, keys, port }: Router): string | undefined {
  if (obstacle !== undefined) return obstacle;
  if (isRedirect) return "it redirects to HTTPS, where no converted router answers";
  if (matches.some(({ host, isNarrower }) => host === undefined || isNarrower)) {
    return "its rule is not made of whole names in `Host`, and of `PathPrefix`";
  }
  const needsPort = keys.some((each) => !("redirect" in each));
  return needsPort && port === undefined ? "its port is not known: name it in `expose`" : undefined;
}

/** An open `/` beside a guarded `/admin` would get the requests of both. */
function whyNotBeside(router: Router, all: readonly Router[]): string | undefined {
  const rival = all.find((other) => other !== router && losesRequestsTo(other, router));
  return rival && `it would also get the requests of the router \`${rival.name}\``;
}

function losesRequestsTo(other: Router, router: Router): boolean {
  const isLeft = whyNot(other) !== undefined;
  const isSameService = other.service === router.service;
  if (other.isRedirect || (!isLeft && isSameService && doTheSame(other, router))) return false;
  // The usual pair: the same rule once more, to send plain HTTP on by a middleware of another file.
  const isTwin = JSON.stringify(other.matches) === JSON.stringify(router.matches);
  if ((isLeft || isSameService) && isTwin && router.hasTls && !other.hasTls) return false;
  return router.matches.some(({ host, path = "/" }) =>
    other.matches.some(({ host: otherHost, path: otherPath = "/" }) => {
      if (otherHost === undefined ? !isSameService : otherHost !== host) return false;
      // For Traefik, a password on `/admin` also guards `/admin.php`.
      const guardsMore =
        !otherPath.endsWith("/") && other.keys.some((keys) => "basic_auth" in keys);
      if (otherPath.startsWith(path))
        return isLeft || guardsMore || otherPath === path || other.priority < router.priority;
      return path.startsWith(otherPath) && other.priority >= router.priority;
    }),
  );
}

function doTheSame(one: Router, other: Router): boolean {
  const [left, right] = [one, other].map(({ port, keys }) =>
    [port, ...new Set(keys.map((each) => JSON.stringify(each)))].join(),
  );
  return left === right;
}

function whyNotAt(map: YAMLMap | undefined): string | undefined {
  if (map === undefined) return "its service is not written out in this file";
  return map.anchor && `others take over the keys of its service, by \`&${map.anchor}\``;
}

/** As the first key of the service, above the comments of the one that was. */
function insertion(
  text: string,
  map: YAMLMap | undefined,
  { entries, losses }: Pick<Converted, "losses"> & { readonly entries: readonly Entry[] },
) {
  const key = map?.items[0]?.key;
  const start = (isNode(key) && key.range?.[0]) || 0;
  const quoted = entries.map(({ written }) => JSON.stringify(written));
  if (map?.flow) return { at: start, added: `"x-ingress": [${quoted.join(", ")}], ` };
  const before = text.slice(0, start).split(/(?<=\n)/);
  const indent = /^ */.exec(before.pop() ?? "")?.[0];
  while (/^\s*(?:#|$)/.test(before.at(-1) ?? ".")) before.pop();
  const end = before.at(-1)?.endsWith("\r\n") ? "\r\n" : "\n";
  const lines = [
    ...losses.map((loss) => `# Not taken over: ${loss.replace(/\s/g, " ")}.`),
    "x-ingress:",
    ...entries.flatMap(entryLines),
  ];
  return { at: before.join("").length, added: lines.map((line) => indent + line + end).join("") };
}
