import { containersOf } from "../../model/spec/pod.ts";
import { readBoolean, readPort } from "../../model/spec/scalars.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import type { ProjectFiles } from "./mounted-files.ts";
import {
  type EntryPoint,
  readTraefikConfig,
  resolveEntryPoints,
  type TraefikConfig,
} from "./traefik-config.ts";
import { labelsUnder, listAt, localName, namesIn, type TraefikLabels } from "./traefik-labels.ts";
import {
  type IngressKeys,
  listDroppedSettings,
  resolveMiddlewares,
  translateMiddlewares,
} from "./traefik-middlewares.ts";
import { type RuleMatch, readTraefikRule } from "./traefik-rule.ts";

/** An HTTP router of Traefik 2 or 3, as labels describe it. */
export type TraefikRouter = {
  readonly name: string;
  /** The Compose service's name. */
  readonly service: string;
  readonly matches: readonly RuleMatch[];
  /** The `x-ingress` options for each match, from its middlewares and its service. */
  readonly keys: readonly IngressKeys[];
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
  readonly blocker: string | undefined;
  /** The settings that the conversion drops. */
  readonly losses: readonly string[];
};

type Labelled = {
  readonly service: string;
  readonly labels: TraefikLabels;
  /** Includes non-Traefik labels. */
  readonly allLabels: TraefikLabels;
  readonly ports: readonly number[];
};
type File = {
  /** The merged labels of all services. */
  readonly labels: TraefikLabels;
  /** Labels to which services give different values. */
  readonly conflicts: readonly string[];
  readonly config: TraefikConfig;
};

const routerSetting =
  /^(?:rule|rulesyntax|service|priority|(?:entrypoints|middlewares)(?:\[\d+\])?|tls|tls\.(?:certresolver|options|domains.+)|observability\..+)$/;

const httpLabel = /^http\.(?:routers|middlewares|services|serverstransports)\./;
const serviceMiddlewares = /^http\.services\.[^.]+\.middlewares/;

/** The routers of a manifest, and for each service the labels that belong to none. */
export function readTraefikLabels(specs: readonly ServiceSpec[], project: ProjectFiles) {
  const config = readTraefikConfig(specs, project);
  const all = specs.flatMap(readLabels);
  const pairs = all.flatMap((each) => [...each.labels]);
  const merged = new Map(pairs);
  const conflicts = pairs.flatMap(([key, value]) => (merged.get(key) === value ? [] : key));
  const file = { labels: merged, conflicts, config };
  const enabledByDefault = providerSetting(config, "exposedbydefault") ?? "true";
  const enabled = all.filter(({ labels }) => readBoolean(labels.get("enable") ?? enabledByDefault));
  const readRouters = (each: Labelled) =>
    namesIn(labelsUnder(each.labels, "http.routers")).map((name) => readRouter(name, each, file));
  // These never become routes, but one of them may guard a path of a labelled service.
  const inFiles = readRouters({
    service: config.service ?? "",
    labels: config.dynamic,
    allLabels: new Map(),
    ports: [],
  }).map((router) => ({
    ...router,
    blocker: "it is defined in a file of Traefik, not by labels",
  }));
  return {
    config,
    routers: [...enabled.flatMap(readRouters), ...inFiles],
    others: enabled.map(({ service, labels }) => ({ service, labels: unreadLabels(labels) })),
  };
}

function unreadLabels(labels: TraefikLabels): readonly string[] {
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

function readLabels(spec: ServiceSpec): readonly Labelled[] {
  return containersOf(spec.template).map(({ name, role, template }) => {
    const pairs = Object.entries({ ...template.labels, ...(role === "main" && spec.labels) });
    const labels = new Map(pairs.map(([key, value]) => [key.toLowerCase(), value]));
    return {
      service: name || spec.name,
      labels: labelsUnder(labels, "traefik"),
      allLabels: labels,
      ports: template.exposedPorts,
    };
  });
}

function readRouter(
  name: string,
  { service, labels, allLabels, ports }: Labelled,
  file: File,
): TraefikRouter {
  const own = labelsUnder(labels, `http.routers.${name}`);
  const rule = own.get("rule") ?? "";
  const backend = findBackend(own, labels);
  const port = backend?.get("server.port") ?? (ports.length === 1 ? `${ports[0]}` : "");
  const { config } = file;
  const named = listAt(own, "entrypoints").map((each) => each.toLowerCase());
  const entryPoints = resolveEntryPoints(named, config);
  const open = entryPoints.filter(({ scheme }) => scheme !== undefined);
  const inherited = open.flatMap(({ name: entryPoint, settings }) =>
    resolveMiddlewares(labelsUnder(settings, "http"), file.labels).map((each) => ({
      ...each,
      entryPoint,
    })),
  );
  const byName = new Map(
    [...inherited, ...resolveMiddlewares(own, file.labels)].map((each) => [
      localName(each.name),
      each,
    ]),
  );
  const middlewares = [...byName.values()];
  const schemes = resolveSchemes(own, open, middlewares);
  const { hasTls } = schemes;
  const matches = readTraefikRule(rule);
  const translated = matches.map(({ host = "", path = "/" }) =>
    translateMiddlewares(middlewares, { host, path, hasTls }),
  );
  const onlyRedirects = translated.every(({ keys }) => "redirect" in keys);
  const hasCertResolver =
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
    blocker:
      translated.find(({ blocker }) => blocker)?.blocker ??
      config.blocker ??
      checkEntryPoints(own, entryPoints, config) ??
      checkLabels(own, file) ??
      checkOtherLabels(labels) ??
      checkConstraints(allLabels, config) ??
      (onlyRedirects ? undefined : checkBackend(backend)),
    losses: [
      ...(hasTls && !hasCertResolver ? ["Traefik's certificate (Skein gets one of its own)"] : []),
      ...middlewares.flatMap(listDroppedSettings),
      ...namesIn(backend ?? new Map())
        .filter((key) => key !== "server" && key !== "sticky" && backend?.get(key) !== "true")
        .map((key) => `\`loadbalancer.${key}\``),
    ],
  };
}

function resolveSchemes(
  router: TraefikLabels,
  entryPoints: readonly EntryPoint[],
  middlewares: ReturnType<typeof resolveMiddlewares>,
): Pick<TraefikRouter, "hasTls" | "servesPlain" | "isRedirect" | "mayProtect"> {
  const isNamed = listAt(router, "entrypoints").length > 0;
  const demandsTls = isEnabled(router, "tls");
  const hasTls =
    demandsTls ||
    entryPoints.some(
      ({ scheme, settings }) => (isNamed && scheme === "https") || isEnabled(settings, "http.tls"),
    );
  const plain = entryPoints.filter(({ scheme }) => scheme === "http");
  const isOnlyPlain = plain.length > 0 && plain.length === entryPoints.length;
  const entryRedirects = plain.some(({ settings }) => isEnabled(settings, "http.redirections"));
  const redirects = middlewares.some(({ kind }) => kind === "redirectscheme");
  const hasSslRedirect = middlewares.some(({ settings }) =>
    ["sslredirect", "ssltemporaryredirect"].some((key) => isEnabled(settings, key)),
  );
  const isAtPlain = isNamed ? plain.length > 0 : undefined;
  return {
    hasTls,
    servesPlain: !(demandsTls || redirects || hasSslRedirect || entryRedirects) && isAtPlain,
    isRedirect: !hasTls && (redirects || (entryRedirects && isOnlyPlain)),
    mayProtect: !isOnlyPlain && middlewares.some(({ kind }) => kind !== "redirectscheme"),
  };
}

function backendKeys(backend: TraefikLabels = new Map()): IngressKeys {
  return {
    ...(isEnabled(backend, "sticky") && { sticky: true }),
    ...(backend.get("server.scheme") === "h2c" && { app_protocol: "h2c" }),
  };
}

/** Any setting of a feature turns it on. */
function isEnabled(labels: TraefikLabels, feature: string): boolean {
  return labels.entries().some(([key, value]) => key.startsWith(feature) && value !== "false");
}

function checkEntryPoints(
  router: TraefikLabels,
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
  return isEnabled(dynamic, "tls.options.default.clientauth")
    ? "Traefik's default TLS options require client certificates"
    : undefined;
}

/** Traefik serves no router with an unknown setting, or with a middleware that is defined twice. */
function checkLabels(router: TraefikLabels, { labels, conflicts }: File): string | undefined {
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

/** A misspelled or misplaced label may be the one that attaches a router's middlewares. */
function checkOtherLabels(labels: TraefikLabels): string | undefined {
  const isUnknown = (key: string) => key.startsWith("http.") && !httpLabel.test(key);
  const unread = labels.keys().find((key) => isUnknown(key) || serviceMiddlewares.test(key));
  return unread && `the label \`traefik.${unread}\` is unknown, and may restrict access`;
}

/** Only a single `Label(KEY, VALUE)` is evaluated. */
function checkConstraints(labels: TraefikLabels, config: TraefikConfig): string | undefined {
  const constraints = providerSetting(config, "constraints");
  if (!constraints) return undefined;
  const [, key, value] = /^Label\(`([^`]+)`,\s*`([^`]*)`\)$/.exec(constraints) ?? [];
  const isMet = key !== undefined && labels.get(key.toLowerCase()) === value;
  return isMet ? undefined : "Traefik's `constraints` may exclude its service";
}

/** Undefined if the router's backend is not the container that has its labels. */
function findBackend(router: TraefikLabels, labels: TraefikLabels): TraefikLabels | undefined {
  const names = namesIn(labelsUnder(labels, "http.services"));
  const declared = router.get("service");
  if (declared === undefined ? names.length > 1 : !names.includes(localName(declared)))
    return undefined;
  return labelsUnder(labels, `http.services.${localName(declared ?? names[0] ?? "")}.loadbalancer`);
}

function checkBackend(backend: TraefikLabels | undefined): string | undefined {
  if (backend === undefined || backend.has("server.url"))
    return "it does not lead to a single port of this service";
  const scheme = backend.get("server.scheme") ?? "http";
  return ["http", "h2c"].includes(scheme) ? undefined : `the service speaks \`${scheme}\``;
}
