// Entry point of the Compose compiler: parses a project's files into service specs.

import { contextNamePattern, contextNameRule } from "../model/spec/service-name.ts";
import type {
  Manifest,
  ParsedManifest,
  Position,
  ServiceSpec,
} from "../model/spec/service-spec.ts";
import { createTemplateBudget } from "../model/spec/templates/expand-template.ts";
import { assembleServices, findAwaitedServices } from "./compile/assemble-services.ts";
import { checkUnique } from "./compile/check-unique.ts";
import { addHookJobs, readHookSteps } from "./compile/compile-hook-jobs.ts";
import { compileRelations } from "./compile/compile-relations.ts";
import { type CompiledService, compileService } from "./compile/compile-service.ts";
import { compileBuilds } from "./compile/container/compile-build.ts";
import { reportEngineSocket } from "./compile/container/engine-socket.ts";
import { reportHostPrivileges } from "./compile/container/host-privileges.ts";
import { withAutoUpdate } from "./compile/deploy/compile-auto-update.ts";
import { type Behavior, withBehavior } from "./compile/deploy/compile-behavior.ts";
import { withRestorePoint } from "./compile/deploy/compile-restore-point.ts";
import { refuseTriggeredDependencies } from "./compile/deploy/compile-triggers.ts";
import { checkNetworkKeys } from "./compile/network/check-network-keys.ts";
import { compileMemberships, compileNetworks } from "./compile/network/compile-networks.ts";
import { connectServices } from "./compile/network/connect-services.ts";
import {
  containerNamesInPods,
  groupPods,
  type PodGroup,
  type RelatedService,
} from "./compile/pods/pod-groups.ts";
import { compileFiles } from "./compile/storage/compile-files.ts";
import { compileVolumes } from "./compile/storage/compile-volumes.ts";
import { resolveVolumesFrom } from "./compile/storage/volumes-from.ts";
import { Diagnostics } from "./load/diagnostics.ts";
import { interpolate } from "./load/interpolate.ts";
import { loadManifest } from "./load/load-manifest.ts";
import {
  createProjectBudget,
  type ProjectBudget,
  reportIfTooLarge,
} from "./load/project-budget.ts";
import type { ListFiles, ReadFile } from "./load/referenced-file.ts";
import { openSection, type Section } from "./load/section.ts";
import type { ManifestFile } from "./load/tree-builder.ts";
import { maxFileLength } from "./load/yaml-tree.ts";
import { excerpt, type Tree } from "./schema/tree.ts";
import type { ProjectFiles } from "./traefik/mounted-files.ts";
import { routeByLabels } from "./traefik/route-by-labels.ts";
import { reportRoutingLabels } from "./traefik/routing-labels.ts";

/** The most that the API accepts in one request. */
export const maxServices = 1_000;
export const maxNamespaceLength = 63;

export type ParseManifestOptions = {
  /** Later files override earlier ones, as with `docker compose -f a -f b`. */
  readonly files: readonly ManifestFile[];
  /** The variables for interpolation. */
  readonly environment: Readonly<Record<string, string>>;
  /** Overrides the `name` in the files. */
  readonly projectName?: string;
  /** The name of the project directory, which is the default project name. */
  readonly directory?: string;
  /**
   * Reports unsupported keys and values as notices instead of errors, except those that protect
   * data or access.
   */
  readonly allowIgnored?: boolean;
  /** The services are only to be removed, so a `secret://` in a variable does no harm. */
  readonly isRemoval?: boolean;
  /** Ignores `x-ingress-from`, so that services have only the routes that are written out. */
  readonly withoutLabelRoutes?: boolean;
  /** The active profiles. `*` activates all. */
  readonly profiles?: readonly string[];
  /** Services selected by name. Their profiles become active. */
  readonly services?: readonly string[];
  /** The path of the project directory, as seen from the working directory. */
  readonly projectPath?: string;
  /** Reads `env_file` and other referenced files. Paths are relative to the working directory. */
  readonly readFile?: ReadFile;
  /** Lists a directory of Traefik configuration files. */
  readonly listFiles?: ListFiles;
};

/**
 * Parses the Compose files of one project. Reports all problems at once, each with its position. In
 * the result, every default is filled in.
 */
export function parseManifest(options: ParseManifestOptions): ParsedManifest {
  const diagnostics = new Diagnostics({ allowIgnored: options.allowIgnored ?? false });
  const compiled = compileManifest(options, diagnostics);
  const problems = diagnostics.problems();
  const notices = diagnostics.notices();
  if (problems.length > 0 || compiled === undefined) return { kind: "invalid", problems, notices };
  const { services, profiles, ...rest } = compiled;
  const specs = services.map(({ spec }) => spec).sort((a, b) => (a.name < b.name ? -1 : 1));
  return { kind: "valid", manifest: { ...rest, services: specs }, notices, profiles };
}

export type ManifestOutline = Pick<Manifest, "namespace" | "context"> & {
  readonly services: readonly string[];
};

/**
 * Reads the project and service names of all profiles, ignoring other errors. Undefined if the
 * files cannot be loaded.
 */
export function readManifestOutline(options: ParseManifestOptions): ManifestOutline | undefined {
  const { top } = openFiles(options, new Diagnostics({ allowIgnored: true })) ?? {};
  if (top === undefined) return undefined;
  const all = top.tree("services");
  const services = all?.kind === "map" ? [...all.entries.keys()] : [];
  return { namespace: chooseNamespace(top, options), ...readContext(top), services };
}

/** The names of the services whose keys match as written, before defaults are filled in. */
export function findServices(
  options: ParseManifestOptions,
  matches: (service: Section) => boolean | undefined,
): ReadonlySet<string> {
  const { top } = openFiles(options, new Diagnostics({ allowIgnored: true })) ?? {};
  const all = top?.named("services", (name) => name) ?? [];
  return new Set(all.filter(({ section }) => matches(section)).map(({ name }) => name));
}

/** Gives services of these files another behavior than Skein's, unless the files select one. */
export function applyFallbackBehavior(
  options: ParseManifestOptions,
  specs: readonly ServiceSpec[],
  fallbackOf: (spec: ServiceSpec) => Behavior,
): readonly ServiceSpec[] {
  const { top } = openFiles(options, new Diagnostics({ allowIgnored: true })) ?? {};
  if (top === undefined) return specs;
  const named = top.named("services", (name) => name);
  const sections = new Map(named.map(({ name, section }) => [name, section]));
  return specs.map((spec) => withBehavior(spec, { top, sections }, fallbackOf(spec)));
}

function openFiles(options: ParseManifestOptions, diagnostics: Diagnostics) {
  const { files, readFile, projectPath = "" } = options;
  const start: Position = { file: files[0]?.name ?? "compose.yaml", line: 1, column: 1 };
  if (files.length === 0)
    diagnostics.problem(start, "no Compose file was given", "name at least one");
  const environment = { COMPOSE_PROJECT_NAME: guessProjectName(options), ...options.environment };
  const budget = createProjectBudget();
  const loaded = loadManifest(files, { environment, readFile, projectPath, diagnostics, budget });
  if (loaded === undefined) return undefined;
  const top = openSection(loaded.tree, {
    section: "top",
    where: "at the top level",
    prefix: "",
    diagnostics,
  });
  return top && { top, loaded, environment, budget };
}

/** A manifest whose services still have their source positions. */
export type CompiledManifest = Omit<Manifest, "services"> & {
  readonly services: readonly CompiledService[];
  readonly profiles: readonly string[];
};

/** Compiles as much of the files as possible, and reports errors to `diagnostics`. */
export function compileManifest(
  options: ParseManifestOptions,
  diagnostics: Diagnostics,
): CompiledManifest | undefined {
  const opened = openFiles(options, diagnostics);
  if (opened === undefined) return undefined;
  return reportIfTooLarge(diagnostics, () => {
    const compiled = compileProject(opened, options);
    // Builds, networks and configs repeat what they refer to, outside the count of any one service.
    const specs = compiled?.services.map(({ spec }) => spec);
    createProjectBudget().spendJson({ ...compiled, services: specs }, opened.top.position);
    return compiled;
  });
}

function compileProject(
  { top, loaded, environment, budget }: NonNullable<ReturnType<typeof openFiles>>,
  options: ParseManifestOptions,
): CompiledManifest | undefined {
  const { readFile, projectPath = "" } = options;
  const { diagnostics } = top;
  const templateBudget = createTemplateBudget();
  const namespace = chooseNamespace(top, options);
  const declaredFiles = compileFiles(top, namespace, loaded.environments);
  const volumes = compileVolumes(top, namespace, declaredFiles.secrets);
  const profiles = findActiveProfiles(top, options);
  const inactive = new Diagnostics({ allowIgnored: true, isInactive: true });
  const diagnosticsFor = (service: Tree) => (isActive(service, profiles) ? diagnostics : inactive);
  const named = top.named("services", (name) => `in service \`${name}\``, diagnosticsFor);
  checkServices(top, named.length, diagnostics);
  if (named.length > maxServices) return undefined;
  refuseTriggeredDependencies(named);
  const profileNames = new Set(named.flatMap(({ section }) => readProfiles(section)));
  const related = named.map((service) => {
    const relations = compileRelations(service.section, named);
    const own = loaded.environments.get(`services.${service.name}`) ?? environment;
    return { ...service, relations, environment: own, diagnostics: service.section.diagnostics };
  });
  const active = related.filter((service) => service.diagnostics !== inactive);
  const groups = groupPods(active);
  const networks = compileNetworks(top, active, { namespace, inactive });
  const memberships = compileMemberships(groups, active, networks);
  const awaited = findAwaitedServices(groups, active);
  const contextOf = (service: (typeof related)[number]) => {
    const isAwaited = awaited.has(service.name);
    return {
      namespace,
      volumes,
      isAwaited,
      isRemoval: options.isRemoval,
      readFile,
      projectPath,
      budget,
      templateBudget,
      declaredFiles: service.diagnostics === inactive ? undefined : declaredFiles,
      networkMode: memberships.get(service.name)?.mode,
      diagnostics: service.diagnostics,
      environment: service.environment,
    };
  };
  const compile = (service: (typeof related)[number]) =>
    compileService(service, contextOf(service));
  const hookSteps = new Map(
    related.map((service) => [service.name, readHookSteps(service, contextOf(service))]),
  );
  // Services of inactive profiles are only validated.
  for (const service of related) if (service.diagnostics === inactive) compile(service);
  const project = { ...options, ...declaredFiles };
  const members = compileMembers(active, compile, { top, groups, project, budget });
  const addressed = checkNetworkKeys(
    networks,
    members.map((each) => each.compiled),
    memberships,
  );
  const inactiveNames = new Set(
    related.flatMap(({ name, diagnostics: own }) => (own === inactive ? [name] : [])),
  );
  const assembled = assembleServices(groups, members, { inactive: inactiveNames, diagnostics });
  const sections = new Map(named.map(({ name, section }) => [name, section]));
  const connected = connectServices(assembled, {
    top,
    namespace,
    groups,
    sections,
    memberships: addressed,
  });
  const written = { top, sections };
  const services = connected.map((service) => ({
    ...service,
    spec: withRestorePoint(withAutoUpdate(withBehavior(service.spec, written), written), written),
  }));
  for (const { position, message, hint } of inactive.problems()) {
    diagnostics.problem(position, message, hint);
  }
  if (services.length === 0 && named.length > 0) {
    const message = "every service belongs to an inactive profile";
    diagnostics.problem(top.positionOf("services"), message, "activate one with `--profile`");
  }
  checkUnique(services, diagnostics);
  const builds = compileBuilds(members, top);
  return {
    namespace,
    ...readContext(top),
    services: addHookJobs(services, { hookSteps, groups, budget }),
    ...declaredFiles,
    ...(builds.length > 0 && { builds }),
    ...containerNamesInPods(groups, sections),
    extensions: top.extensions(),
    profiles: [...profileNames],
  };
}

/**
 * Reads `x-context`. Rejects an empty value, so that an unset variable cannot disable the check.
 */
function readContext(top: Section): Pick<Manifest, "context"> {
  const context = top.text("x-context");
  if (context === undefined) return {};
  if (!contextNamePattern.test(context))
    top.reject("x-context", `a cluster name: ${contextNameRule}`);
  return { context };
}

function findActiveProfiles(
  top: Section,
  { profiles = [], services = [] }: ParseManifestOptions,
): ReadonlySet<string> {
  const all = top.tree("services");
  const named = services.flatMap(
    (name) => (all?.kind === "map" && all.entries.get(name)?.value) || [],
  );
  return new Set([...profiles, ...named.flatMap(peekProfiles)]);
}

/** Whether a service has no profile, or an active one. */
function isActive(service: Tree, active: ReadonlySet<string>): boolean {
  const names = peekProfiles(service);
  return names.length === 0 || active.has("*") || names.some((name) => active.has(name));
}

function peekProfiles(service: Tree): readonly string[] {
  const given = service.kind === "map" ? service.entries.get("profiles")?.value : undefined;
  if (given === undefined) return [];
  const items = given.kind === "list" ? given.items : [given];
  return items.flatMap((item) => (item.kind === "scalar" && item.text !== "" ? [item.text] : []));
}

function readProfiles(service: Section): readonly string[] {
  const names = service.texts("profiles");
  for (const { text, position } of names) {
    if (/^[A-Za-z0-9][A-Za-z0-9_.-]*$/.test(text)) continue;
    const hint = "use letters, digits, `_`, `.` and `-`";
    service.diagnostics.problem(position, `\`${excerpt(text)}\` is not a valid profile name`, hint);
  }
  return names.map(({ text }) => text);
}

function checkServices(top: Section, count: number, diagnostics: Diagnostics): void {
  const given = top.tree("services");
  const position = top.positionOf("services");
  if (count > maxServices) {
    const message = `the manifest has ${count} services; at most ${maxServices} are allowed`;
    diagnostics.problem(position, message, "split it into several projects");
  }
  const isEmpty = given?.kind === "map" && given.entries.size === 0;
  if (given === undefined || isEmpty || (given.kind === "scalar" && given.type === "null")) {
    const hint = "add `services:` with at least one service and its `image`";
    diagnostics.problem(position, "the manifest has no services", hint);
  }
}

/**
 * Guesses the project name before parsing, because the files may use it as a variable. Only finds a
 * `name` on its own line.
 */
function guessProjectName({
  files,
  projectName,
  directory,
  environment,
}: ParseManifestOptions): string {
  const written = files.flatMap(({ text }) => {
    const name = /^name:[ \t]+(["']?)([^"'#\n]+?)\1[ \t]*(?:#.*)?$/m.exec(
      text.slice(0, maxFileLength),
    )?.[2];
    const result = name === undefined ? undefined : interpolate(name, environment);
    return result?.kind === "text" ? [result.text] : [];
  });
  const names = [projectName, written.at(-1), directory].map((name) => normalise(name ?? ""));
  return names.find((name) => name !== "") ?? "default";
}

/** Chooses the project name as Compose does. */
function chooseNamespace(top: Section, options: ParseManifestOptions): string {
  const key = top.has("name") ? "name" : "x-namespace";
  const written = top.text(key);
  const normalised = normalise(written ?? "");
  if (written !== undefined && (normalised === "" || written.length > maxNamespaceLength)) {
    top.reject(
      key,
      `at most ${maxNamespaceLength} lower-case letters, digits, \`-\` and \`_\``,
      normalised === "" ? undefined : `write \`${normalised}\``,
    );
  } else if (written !== undefined && normalised !== written) {
    top.diagnostics.remark(
      top.positionOf(key),
      `\`${key}\` is read as \`${normalised}\``,
      "use that name in commands",
    );
  }
  for (const candidate of [options.projectName, written, options.directory]) {
    const name = normalise(candidate ?? "");
    if (name !== "") return name;
  }
  return "default";
}

function normalise(name: string): string {
  return name
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, "")
    .replace(/^[_-]+/, "")
    .slice(0, maxNamespaceLength);
}

/** Compiles the services of a file, with the routes and mounts that they get from each other. */
function compileMembers<Service extends RelatedService & { readonly section: Section }>(
  services: readonly Service[],
  compile: (service: Service) => CompiledService,
  file: {
    readonly top: Section;
    readonly groups: readonly PodGroup[];
    readonly budget: ProjectBudget;
    readonly project: ProjectFiles & { readonly withoutLabelRoutes?: boolean };
  },
) {
  const { top, groups, project } = file;
  const asWritten = services.map((service) => ({ ...service, compiled: compile(service) }));
  const all = asWritten.map(({ compiled }) => compiled);
  const usesTraefikLabels =
    top.choice("x-ingress-from", ["traefik"]) !== undefined && !project.withoutLabelRoutes;
  reportRoutingLabels(all, { project, usesTraefikLabels });
  const sections = usesTraefikLabels ? routeByLabels(top, all, file) : undefined;
  const routed = asWritten.map((service) => {
    const section = sections?.get(service.name);
    return section ? { ...service, section, compiled: compile({ ...service, section }) } : service;
  });
  const members = resolveVolumesFrom(groups, routed, file.budget);
  for (const { compiled, diagnostics } of members) {
    reportHostPrivileges(compiled, diagnostics);
    reportEngineSocket(compiled);
  }
  return members;
}
