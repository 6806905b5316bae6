import { containersOf } from "../../model/spec/pod.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import { readBoolean, readPort } from "../../model/spec/values.ts";
import type { ProjectFiles } from "./mounted-files.ts";
import {
  type EntryPoint,
  readTraefikConfig,
  resolveEntryPoints,
  type TraefikConfig,
} from "./traefik-config.ts";
import { type Labels, listAt, localName, namesIn, under } from "./traefik-labels.ts";
import { type Keys, lossesOf, middlewaresOf, translate } from "./traefik-middlewares.ts";
import { type Match, readTraefikRule } from "./traefik-rule.ts";

/** An HTTP router of Traefik 2 or 3, as labels describe it. */
export type Router = {
  readonly name: string;
  /** The Compose service's name. */
  readonly service: string;
  readonly matches: readonly Match[];
  /** The `x-ingress` options for each match, from its middlewares and its service. */
  readonly keys: readonly Keys[];
  readonly priority: number;
  /** `PORT` is a placeholder in hints. */
  readonly port: number | "PORT" | undefined;
  /** Empty if they are unknown. */
  readonly entryPoints: readonly string[];
  readonly hasTls: boolean;
  /** Whether it serves plain HTTP. Undefined if that depends on Traefik's own files. */
  readonly servesPlain: boolean | undefined;
  /** Whether it only redirects to HTTPS. */
  readonly isRedirect: boolean;
  /** It has middlewares besides that redirect, which requests over HTTPS may pass. */
  readonly mayProtect: boolean;
  /** Why `x-ingress` would not be equivalent, and might allow unauthorized access. */
  readonly obstacle: string | undefined;
  /** The settings that the conversion drops. */
  readonly losses: readonly string[];
};

type Labelled = {
  readonly service: string;
  readonly labels: Labels;
  /** Includes non-Traefik labels. */
  readonly allLabels: Labels;
  readonly ports: readonly number[];
};
type File = {
  /** The merged labels of all services. */
  readonly labels: Labels;
  /** Labels to which services give different values. */
  readonly conflicts: readonly string[];
  readonly config: TraefikConfig;
};

const routerSetting =
  /^(?:rule|rulesyntax|service|priority|(?:entrypoints|middlewares)(?:\[\d+\])?|tls|tls\.(?:certresolver|options|domains.+)|observability\..+)$/;

/** The routers of a manifest, and for each service the labels that belong to none. */
export function readTraefikLabels(specs: readonly ServiceSpec[], project: ProjectFiles) {
  const config = readTraefikConfig(specs, project);
  const all = specs.flatMap(labelledOf);
  const pairs = all.flatMap((each) => [...each.labels]);
  const merged = new Map(pairs);
  const conflicts = pairs.flatMap(([key, value]) => (merged.get(key) === value ? [] : key));
  const file = { labels: merged, conflicts, config };
  const isUsual = providerSetting(config, "exposedbydefault") ?? "true";
  const enabled = all.filter(({ labels }) => readBoolean(labels.get("enable") ?? isUsual));
  const routersOf = (each: Labelled) =>
    namesIn(under(each.labels, "http.routers")).map((name) => routerOf(name, each, file));
  // These never become routes, but one of them may guard a path of a labelled service.
  const inFiles = routersOf({
    service: config.service ?? "",
    labels: config.dynamic,
    allLabels: new Map(),
    ports: [],
  }).map((router) => ({
    ...router,
    obstacle: "it is defined in a file of Traefik, not by labels",
  }));
  return {
    config,
    routers: [...enabled.flatMap(routersOf), ...inFiles],
    others: enabled.map(({ service, labels }) => ({ service, labels: unreadLabels(labels) })),
  };
}

function unreadLabels(labels: Labels): readonly string[] {
  const others = [...labels.keys()].filter(
    (key) => !/^(?:enable$|constraint|(?:http|docker|swarm)\.)/.test(key),
  );
  // Traefik would make up a router from its `defaultRule`.
  const isImplied =
    others.length === 0 &&
    labels.has("enable") &&
    !labels.keys().some((key) => /^http\.(?:routers|middlewares)\./.test(key));
  return (isImplied ? ["enable"] : others).map((key) => `traefik.${key}`);
}

function providerSetting({ settings }: TraefikConfig, key: string): string | undefined {
  return settings.get(`providers.docker.${key}`) ?? settings.get(`providers.swarm.${key}`);
}

function labelledOf(spec: ServiceSpec): readonly Labelled[] {
  return containersOf(spec.template).map(({ name, role, template }) => {
    const pairs = Object.entries({ ...template.labels, ...(role === "main" && spec.labels) });
    const labels = new Map(pairs.map(([key, value]) => [key.toLowerCase(), value]));
    return {
      service: name || spec.name,
      labels: under(labels, "traefik"),
      allLabels: labels,
      ports: template.exposedPorts,
    };
  });
}

function routerOf(
  name: string,
  { service, labels, allLabels, ports }: Labelled,
  file: File,
): Router {
  const own = under(labels, `http.routers.${name}`);
  const rule = own.get("rule") ?? "";
  const backend = backendOf(own, labels);
  const port = backend?.get("server.port") ?? (ports.length === 1 ? `${ports[0]}` : "");
  const { config } = file;
  const named = listAt(own, "entrypoints").map((each) => each.toLowerCase());
  const entryPoints = resolveEntryPoints(named, config);
  const open = entryPoints.filter(({ scheme }) => scheme !== undefined);
  const inherited = open.flatMap(({ name: entryPoint, settings }) =>
    middlewaresOf(under(settings, "http"), file.labels).map((each) => ({ ...each, entryPoint })),
  );
  const byName = new Map(
    [...inherited, ...middlewaresOf(own, file.labels)].map((each) => [localName(each.name), each]),
  );
  const middlewares = [...byName.values()];
  const schemes = schemesOf(
    own,
    open,
    middlewares.map(({ kind }) => kind),
  );
  const { hasTls } = schemes;
  const matches = readTraefikRule(rule);
  const translated = matches.map(({ host = "", path = "/" }) =>
    translate(middlewares, { host, path, hasTls }),
  );
  const onlyRedirects = translated.every(({ keys }) => "redirect" in keys);
  const isOrdered =
    own.has("tls.certresolver") ||
    open.some(({ settings }) => settings.has("http.tls.certresolver"));
  return {
    name,
    service,
    matches,
    keys: translated.map(({ keys }) => ({ ...keys, ...backendKeys(backend) })),
    priority: Number(own.get("priority")) || rule.length,
    port: readPort(port),
    entryPoints: entryPoints.map((each) => each.name),
    ...schemes,
    obstacle:
      translated.find(({ obstacle }) => obstacle)?.obstacle ??
      config.obstacle ??
      obstacleAtEntry(own, entryPoints, config) ??
      obstacleInLabels(own, file) ??
      obstacleInConstraints(allLabels, config) ??
      (onlyRedirects ? undefined : obstacleAtBackend(backend)),
    losses: [
      ...(hasTls && !isOrdered ? ["Traefik's certificate (Skein gets one of its own)"] : []),
      ...middlewares.flatMap(lossesOf),
      ...namesIn(backend ?? new Map())
        .filter((key) => key !== "server" && key !== "sticky" && backend?.get(key) !== "true")
        .map((key) => `\`loadbalancer.${key}\``),
    ],
  };
}

function schemesOf(
  router: Labels,
  entryPoints: readonly EntryPoint[],
  middlewareKinds: readonly (string | undefined)[],
): Pick<Router, "hasTls" | "servesPlain" | "isRedirect" | "mayProtect"> {
  const isNamed = listAt(router, "entrypoints").length > 0;
  const demandsTls = hasOn(router, "tls");
  const hasTls =
    demandsTls ||
    entryPoints.some(
      ({ scheme, settings }) => (isNamed && scheme === "https") || hasOn(settings, "http.tls"),
    );
  const plain = entryPoints.filter(({ scheme }) => scheme === "http");
  const isOnlyPlain = plain.length > 0 && plain.length === entryPoints.length;
  const entryRedirects = plain.some(({ settings }) => hasOn(settings, "http.redirections"));
  const redirects = middlewareKinds.includes("redirectscheme");
  const isAtPlain = isNamed ? plain.length > 0 : undefined;
  return {
    hasTls,
    servesPlain: !(demandsTls || redirects || entryRedirects) && isAtPlain,
    isRedirect: !hasTls && (redirects || (entryRedirects && isOnlyPlain)),
    mayProtect: !isOnlyPlain && middlewareKinds.some((kind) => kind !== "redirectscheme"),
  };
}

function backendKeys(backend: Labels = new Map()): Keys {
  return {
    ...(hasOn(backend, "sticky") && { sticky: true }),
    ...(backend.get("server.scheme") === "h2c" && { app_protocol: "h2c" }),
  };
}

/** Any setting of a feature turns it on. */
function hasOn(labels: Labels, feature: string): boolean {
  return labels.entries().some(([key, value]) => key.startsWith(feature) && value !== "false");
}

function obstacleAtEntry(
  router: Labels,
  entryPoints: readonly EntryPoint[],
  { dynamic }: TraefikConfig,
): string | undefined {
  const [first] = entryPoints;
  if (first !== undefined && entryPoints.every(({ scheme }) => scheme === undefined)) {
    return `its entry point \`${first.name}\` may not be public`;
  }
  if (router.has("tls.options")) return "its `tls.options` may require client certificates";
  const strict = entryPoints.find(({ settings }) => settings.has("http.tls.options"));
  if (strict !== undefined) {
    return `the TLS options of the whole entry point \`${strict.name}\` may require client certificates`;
  }
  return hasOn(dynamic, "tls.options.default.clientauth")
    ? "Traefik's default TLS options require client certificates"
    : undefined;
}

/** Traefik serves no router with an unknown setting, or with a middleware that is defined twice. */
function obstacleInLabels(router: Labels, { labels, conflicts }: File): string | undefined {
  const unknown = router.keys().find((key) => !routerSetting.test(key));
  if (unknown !== undefined)
    return `its setting \`${unknown}\` is unknown, and may restrict access`;
  const used = new Set(listAt(router, "middlewares").map(localName));
  for (const name of used) {
    const prefix = `http.middlewares.${name}.`;
    if (conflicts.some((key) => key.startsWith(prefix)))
      return `services define its middleware \`${name}\` differently`;
    for (const inner of listAt(labels, `${prefix}chain.middlewares`)) used.add(localName(inner));
  }
  return undefined;
}

/** Only a single `Label(KEY, VALUE)` is evaluated. */
function obstacleInConstraints(labels: Labels, config: TraefikConfig): string | undefined {
  const constraints = providerSetting(config, "constraints");
  if (!constraints) return undefined;
  const [, key, value] = /^Label\(`([^`]+)`,\s*`([^`]*)`\)$/.exec(constraints) ?? [];
  const isMet = key !== undefined && labels.get(key.toLowerCase()) === value;
  return isMet ? undefined : "Traefik's `constraints` may exclude its service";
}

/** Undefined if the router's backend is not the container that has its labels. */
function backendOf(router: Labels, labels: Labels): Labels | undefined {
  const names = namesIn(under(labels, "http.services"));
  const said = router.get("service");
  if (said === undefined ? names.length > 1 : !names.includes(localName(said))) return undefined;
  return under(labels, `http.services.${localName(said ?? names[0] ?? "")}.loadbalancer`);
}

function obstacleAtBackend(backend: Labels | undefined): string | undefined {
  if (backend === undefined || backend.has("server.url"))
    return "it does not lead to a single port of this service";
  const scheme = backend.get("server.scheme") ?? "http";
  return ["http", "h2c"].includes(scheme) ? undefined : `the service speaks \`${scheme}\``;
}
