import { containersOf } from "../../model/spec/pod.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import { readBoolean, readPort } from "../../model/spec/values.ts";
import { type Labels, listAt, localName, namesIn, under } from "./traefik-labels.ts";
import { type Keys, lossesOf, middlewaresOf, translate } from "./traefik-middlewares.ts";
import { type Match, readTraefikRule } from "./traefik-rule.ts";

/** An HTTP router of Traefik 2 or 3, as labels describe it. */
export type Router = {
  readonly name: string;
  /** As the file calls it. */
  readonly service: string;
  readonly matches: readonly Match[];
  /** What its middlewares and its service ask for, at each of the matches. */
  readonly keys: readonly Keys[];
  readonly priority: number;
  /** `PORT` stands in a hint, for its reader to fill in. */
  readonly port: number | "PORT" | undefined;
  readonly hasTls: boolean;
  /** Whether it answers in plain HTTP; undefined where only Traefik's own files could tell. */
  readonly servesPlain: boolean | undefined;
  /** It only sends people on to HTTPS. */
  readonly isRedirect: boolean;
  /** Why `x-ingress` would not say the same, and might let in who should stay out. */
  readonly obstacle: string | undefined;
  /** What `x-ingress` does without. */
  readonly losses: readonly string[];
};

type Labelled = {
  readonly service: string;
  readonly labels: Labels;
  readonly ports: readonly number[];
};
/** The labels of all services, and the words with which they are started. */
type File = { readonly labels: Labels; readonly settings: string };

const plainEntry = /^(?:web|http|insecure)$/i;
const secureEntry = /^(?:web-?secured?|https|secure)$/i;

/** The routers of a manifest, and for each service the labels that belong to none. */
export function readTraefikLabels(specs: readonly ServiceSpec[]) {
  const all = specs.flatMap(labelledOf);
  const settings = specs
    .flatMap((spec) => containersOf(spec.template))
    .flatMap(({ template: { command = [], environment } }) => [
      ...command,
      ...Object.entries(environment).map((pair) => pair.join("=")),
    ]);
  const file = {
    labels: new Map(all.flatMap(({ labels }) => [...labels])),
    settings: settings.join("\n"),
  };
  const isUsual = !/exposedbydefault=false/i.test(file.settings);
  const enabled = all.filter(({ labels }) => readBoolean(labels.get("enable") ?? `${isUsual}`));
  return {
    routers: enabled.flatMap((each) =>
      namesIn(under(each.labels, "http.routers")).map((name) => routerOf(name, each, file)),
    ),
    others: enabled.map(({ service, labels }) => ({
      service,
      labels: [...labels.keys()]
        .filter((key) => !/^(?:enable$|(?:http|docker|swarm)\.)/.test(key))
        .map((key) => `traefik.${key}`),
    })),
  };
}

function labelledOf(spec: ServiceSpec): readonly Labelled[] {
  return containersOf(spec.template).map(({ name, role, template }) => {
    const pairs = Object.entries({ ...template.labels, ...(role === "main" && spec.labels) });
    const labels = new Map(pairs.map(([key, value]) => [key.toLowerCase(), value]));
    return {
      service: name || spec.name,
      labels: under(labels, "traefik"),
      ports: template.exposedPorts,
    };
  });
}

function routerOf(name: string, { service, labels, ports }: Labelled, file: File): Router {
  const own = under(labels, `http.routers.${name}`);
  const rule = own.get("rule") ?? "";
  const backend = backendOf(own, labels);
  const port = backend?.get("server.port") ?? (ports.length === 1 ? `${ports[0]}` : "");
  const middlewares = middlewaresOf(own, file.labels);
  const schemes = schemesOf(
    own,
    file,
    middlewares.some(({ kind }) => kind === "redirectscheme"),
  );
  const { hasTls } = schemes;
  const matches = readTraefikRule(rule);
  const translated = matches.map(({ host = "", path = "/" }) =>
    translate(middlewares, { host, path, hasTls }),
  );
  const onlyRedirects = translated.every(({ keys }) => "redirect" in keys);
  const isOrdered = own.has("tls.certresolver") || /tls[._]certresolver/i.test(file.settings);
  return {
    name,
    service,
    matches,
    keys: translated.map(({ keys }) => ({ ...keys, ...backendKeys(backend) })),
    priority: Number(own.get("priority")) || rule.length,
    port: readPort(port),
    ...schemes,
    obstacle:
      translated.find(({ obstacle }) => obstacle)?.obstacle ??
      obstacleAtEntry(own, file) ??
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
  { settings }: File,
  redirects: boolean,
): Pick<Router, "hasTls" | "servesPlain" | "isRedirect"> {
  const entries = listAt(router, "entrypoints");
  const demandsTls = hasOn(router, "tls");
  const hasTls = demandsTls || entries.some((each) => secureEntry.test(each));
  const isNeverPlain = demandsTls || redirects || /http[._]redirections[._]/i.test(settings);
  const isAtPlain =
    entries.length === 0 ? undefined : entries.some((each) => plainEntry.test(each));
  return { hasTls, servesPlain: !isNeverPlain && isAtPlain, isRedirect: redirects && !hasTls };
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

function obstacleAtEntry(router: Labels, { settings }: File): string | undefined {
  const entry = listAt(router, "entrypoints").find(
    (each) => !plainEntry.test(each) && !secureEntry.test(each),
  );
  if (entry !== undefined) return `its entry point \`${entry}\` may not be open to all`;
  if (router.has("tls.options")) return "its `tls.options` may ask for certificates of clients";
  if (/entrypoints[._][\w-]+[._]http[._](?:middlewares|tls[._]options)/i.test(settings)) {
    return "Traefik is started with middlewares or TLS options for a whole entry point";
  }
  return undefined;
}

/** Undefined where the router leads elsewhere than to the container that has its labels. */
function backendOf(router: Labels, labels: Labels): Labels | undefined {
  const names = namesIn(under(labels, "http.services"));
  const said = router.get("service");
  if (said === undefined ? names.length > 1 : !names.includes(localName(said))) return undefined;
  return under(labels, `http.services.${localName(said ?? names[0] ?? "")}.loadbalancer`);
}

function obstacleAtBackend(backend: Labels | undefined): string | undefined {
  if (backend === undefined || backend.has("server.url"))
    return "it does not lead to one port of this service";
  const scheme = backend.get("server.scheme") ?? "http";
  return ["http", "h2c"].includes(scheme) ? undefined : `the service speaks \`${scheme}\``;
}
