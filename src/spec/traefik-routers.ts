import { containersOf } from "./pod.ts";
import type { ServiceSpec } from "./service-spec.ts";
import { type Match, readTraefikRule } from "./traefik-rule.ts";
import { readBoolean, readPort } from "./values.ts";

/** An HTTP router of Traefik 2 or 3, as labels describe it. */
export type Router = {
  readonly name: string;
  /** As the file calls it. */
  readonly service: string;
  readonly matches: readonly Match[];
  readonly priority: number;
  readonly port: number | undefined;
  readonly hasTls: boolean;
  /** It only sends people on to HTTPS. */
  readonly isRedirect: boolean;
  /** Why `x-ingress` would not say the same, and might let in who should stay out. */
  readonly obstacle: string | undefined;
  /** What `x-ingress` does without. */
  readonly losses: readonly string[];
};

/** Without `traefik.`, and in lower case. */
type Labels = ReadonlyMap<string, string>;
type Labelled = {
  readonly service: string;
  readonly labels: Labels;
  readonly ports: readonly number[];
};
/** The labels of all services, and the words with which they are started. */
type File = { readonly labels: Labels; readonly settings: string };

const plainEntry = /^(?:web|http|insecure)$/i;
const secureEntry = /^(?:web-?secured?|https|secure)$/i;
/** Settings of middlewares that neither keep a request out nor change it. */
const harmless = /^(?:compress|retry|redirectscheme|headers(?!\.(?:customrequest|allowedhosts)))\b/;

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
  const hasTls =
    own.entries().some(([key, value]) => key.startsWith("tls") && value !== "false") ||
    listAt(own, "entrypoints").some((each) => secureEntry.test(each));
  const middlewares = listAt(own, "middlewares").map((each) => ({
    name: each,
    keys: [...under(file.labels, `http.middlewares.${localName(each)}`).keys()],
  }));
  const guard = middlewares.find(
    ({ keys }) => keys.length === 0 || !keys.every((key) => harmless.test(key)),
  );
  const kind = guard?.keys[0]?.split(".")[0] ?? "not in this file";
  return {
    name,
    service,
    matches: readTraefikRule(rule),
    priority: Number(own.get("priority")) || rule.length,
    port: readPort(port),
    hasTls,
    isRedirect: !hasTls && middlewares.some(({ keys }) => keys[0]?.startsWith("redirectscheme")),
    obstacle: guard
      ? `its middleware \`${guard.name}\` (${kind}) may keep requests out or change them`
      : (obstacleAtEntry(own, file) ?? obstacleAtBackend(backend)),
    losses: [
      ...(hasTls ? ["TLS (it answers in plain HTTP)"] : []),
      ...middlewares.map((each) => `the middleware \`${each.name}\``),
      ...namesIn(backend ?? new Map())
        .filter((key) => key !== "server" && backend?.get(key) !== "true")
        .map((key) => `\`loadbalancer.${key}\``),
    ],
  };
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
  return scheme === "http" ? undefined : `the service speaks \`${scheme}\``;
}

function localName(name: string): string {
  return name.toLowerCase().replace(/@(?:docker|swarm)$/, "");
}

/** `KEY=a,b`, or `KEY[0]=a`. An empty name stays: a variable may have been meant to give it. */
function listAt(labels: Labels, key: string): readonly string[] {
  return [...labels]
    .flatMap(([each, value]) => (each.startsWith(key) ? value.split(",") : []))
    .map((each) => each.trim());
}

function under(labels: Labels, prefix: string): Labels {
  const inner = [...labels].filter(([key]) => key.startsWith(`${prefix}.`));
  return new Map(inner.map(([key, value]) => [key.slice(prefix.length + 1), value]));
}

function namesIn(labels: Labels): readonly string[] {
  return [...new Set(labels.keys().map((key) => key.replace(/\..*/, "")))];
}
