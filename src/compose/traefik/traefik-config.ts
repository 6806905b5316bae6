import { containersOf } from "../../model/spec/pod.ts";
import type { ServiceSpec, TaskTemplate } from "../../model/spec/service-spec.ts";
import { joinPosixPath } from "../../model/spec/storage/posix-paths.ts";
import { MountedFiles, type ProjectFiles } from "./mounted-files.ts";
import { labelsUnder, namesIn, type TraefikLabels } from "./traefik-labels.ts";
import {
  mergeSettings,
  parseFlags,
  parseSettingsFile,
  parseVariables,
  type Setting,
} from "./traefik-settings.ts";

/** The configuration of a project's own Traefik service. Empty if it has none. */
export type TraefikConfig = {
  /** The name of Traefik's Compose service. */
  readonly service?: string;
  /** The static configuration: flags, variables and `traefik.yml`. */
  readonly settings: TraefikLabels;
  /** The dynamic configuration of the file provider. */
  readonly dynamic: TraefikLabels;
  readonly entryPoints: readonly EntryPoint[];
  /** Why Traefik's access restrictions cannot be determined. */
  readonly blocker?: string | undefined;
};

export type EntryPoint = {
  readonly name: string;
  /** Undefined unless the entry point is public, like Skein's HTTP and HTTPS ports. */
  readonly scheme: "http" | "https" | undefined;
  readonly settings: TraefikLabels;
};

/** Where Traefik looks for its static configuration, in this order. */
const staticFiles = ["/etc/traefik", "/root/.config", ""].flatMap((directory) =>
  ["toml", "yaml", "yml"].map((extension) => `${directory}/traefik.${extension}`),
);

export function readTraefikConfig(
  specs: readonly ServiceSpec[],
  project: ProjectFiles,
): TraefikConfig {
  const containers = specs.flatMap((spec) =>
    containersOf(spec.template).map(({ name, template }) => ({
      service: name || spec.name,
      spec,
      template,
    })),
  );
  const [traefik, second] = containers.filter(({ template }) => isTraefik(template));
  if (traefik === undefined) {
    // Variables do not identify Traefik, since an `env_file` may be shared. They still count.
    const settings = mergeSettings(containers.flatMap(({ template }) => parseVariables(template)));
    return { settings, dynamic: new Map(), entryPoints: findEntryPoints(settings, (port) => port) };
  }
  const { service, spec, template } = traefik;
  const { settings, dynamic, unread } = readSources(template, new MountedFiles(template, project));
  const listening =
    labelsUnder(settings, "entrypoints").size > 0
      ? settings
      : new Map([["entrypoints.http.address", ":80"]]);
  return {
    service,
    settings,
    dynamic,
    entryPoints: findEntryPoints(listening, (port) => findPublicPort(spec, port)),
    blocker: second
      ? `\`${service}\` and \`${second.service}\` both run Traefik, and may protect different routes`
      : unread && `${unread} of \`${service}\` cannot be read here, and may protect any route`,
  };
}

function isTraefik(template: TaskTemplate): boolean {
  return (
    /(?:^|\/)traefik(?:[:@][^/]*)?$/.test(template.image) ||
    parseFlags(template).some(isStaticSetting)
  );
}

function isStaticSetting([key]: Setting): boolean {
  return /^(?:entrypoints\.|providers\.(?:docker|swarm|file))/i.test(key);
}

function readSources(template: TaskTemplate, files: MountedFiles) {
  const unread: string[] = [];
  const read = (path: string) => {
    const text = files.read(joinPosixPath("/", path));
    const settings = text === undefined ? undefined : parseSettingsFile(path, text);
    if (settings === undefined) unread.push(`\`${path}\``);
    return settings ?? [];
  };
  const given = [...parseVariables(template), ...parseFlags(template)];
  const staticFile =
    mergeSettings(given).get("configfile") ?? staticFiles.find((path) => files.has(path));
  const settings = mergeSettings([...given, ...(staticFile ? read(staticFile) : [])]);
  // Then it is in the image, or in a volume.
  if (!settings.entries().some(isStaticSetting)) unread.push("the static configuration");

  const file = settings.get("providers.file.filename");
  const directory = settings.get("providers.file.directory");
  const listed = directory ? files.list(joinPosixPath("/", `./${directory}`)) : [];
  if (listed === undefined) unread.push(`\`${directory}\``);
  const paths = [
    ...(file ? [file] : []),
    ...(listed ?? []).filter((path) => /\.(?:toml|ya?ml)$/.test(path)),
  ];
  const dynamic = mergeSettings(paths.flatMap(read));
  return { settings, dynamic, unread: unread[0] };
}

function findEntryPoints(
  all: TraefikLabels,
  publish: (port: number) => number | undefined,
): readonly EntryPoint[] {
  return namesIn(labelsUnder(all, "entrypoints")).map((name) => {
    const settings = labelsUnder(all, `entrypoints.${name}`);
    const address = settings.get("address");
    if (address === undefined) return { name, settings, scheme: schemeByName(name) };
    const [, port] = /^(?:0\.0\.0\.0|\[::\])?:(\d+)(?:\/tcp)?$/.exec(address) ?? [];
    const published = port === undefined ? undefined : publish(Number(port));
    if (published === undefined) return { name, settings, scheme: undefined };
    return { name, settings, scheme: schemeByPort[published] ?? schemeByName(name) };
  });
}

const schemeByPort: Readonly<Record<number, EntryPoint["scheme"]>> = { 80: "http", 443: "https" };

function schemeByName(name: string): EntryPoint["scheme"] {
  if (/^(?:web|http|insecure)$/.test(name)) return "http";
  return /^(?:web-?secured?|https|secure)$/.test(name) ? "https" : undefined;
}

/** The host port that leads to a container port, if it is published on all addresses. */
function findPublicPort({ ports, template }: ServiceSpec, port: number): number | undefined {
  if (template.networkMode === "host") return port;
  return [...ports, ...template.hostPorts].find(
    ({ target, protocol, address = "::" }) =>
      target === port && protocol === "tcp" && ["0.0.0.0", "::"].includes(address),
  )?.published;
}

/** The entry points that a router names, or else the default ones. */
export function resolveEntryPoints(
  names: readonly string[],
  { entryPoints }: TraefikConfig,
): readonly EntryPoint[] {
  if (names.length === 0) {
    const defaults = entryPoints.filter(({ settings }) => settings.get("asdefault") === "true");
    return defaults.length > 0 ? defaults : entryPoints;
  }
  return names.map(
    (name) =>
      entryPoints.find((each) => each.name === name) ?? {
        name,
        scheme: entryPoints.length === 0 ? schemeByName(name) : undefined,
        settings: new Map(),
      },
  );
}
