// Renders a service or pod as Compose services, one per container.

import { defaultsToStopFirst } from "../../model/spec/default-update-order.ts";
import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { refreshAfterMs } from "../../model/spec/images/pull-policy.ts";
import { containersOf } from "../../model/spec/pod.ts";
import { isJobMode } from "../../model/spec/service-queries.ts";
import type {
  DependencySpec,
  Json,
  Manifest,
  PodContainer,
  ServiceSpec,
} from "../../model/spec/service-spec.ts";
import type { NetworkRenderer } from "./render-networks.ts";
import { renderService, type ServiceRenderContext } from "./render-service.ts";

type Keys = Readonly<Record<string, Json>>;
type Entry = readonly [name: string, keys: Keys];
/** A `depends_on` entry, with the Compose service's name. */
type Dependency = Omit<DependencySpec, "service"> & { readonly name: string };

const conditions: Readonly<Record<DependencySpec["condition"], string>> = {
  started: "service_started",
  healthy: "service_healthy",
  completed: "service_completed_successfully",
};

/** A rollback may restore a template without the interval that the key needs. */
function updatesItself({ autoUpdate, template }: ServiceSpec): boolean {
  const hasInterval = containersOf(template).some((each) =>
    refreshAfterMs(each.template.pullPolicy),
  );
  return autoUpdate === true && hasInterval;
}

export function renderServices(
  spec: ServiceSpec,
  all: readonly ServiceSpec[],
  file: ServiceRenderContext & {
    readonly networks: NetworkRenderer;
    readonly containerNames: Manifest["containerNames"];
    /** The file has `x-behavior: compose` at the top level. */
    readonly hasProjectBehavior: boolean;
  },
): readonly Entry[] {
  const context = { ...file, names: assignContainerNames(spec, file.containerNames) };
  const external = (spec.dependsOn ?? []).flatMap(({ service, ...rest }): Dependency[] => {
    const name = nameInFile(all, service, rest.condition);
    return name === undefined ? [] : [{ name, ...rest }];
  });
  const { pod, ...template } = spec.template;
  const own = {
    ...renderService(
      { ...spec, template, mayComplete: selectCompletion(spec, pod?.main) },
      context,
    ),
    ...(spec.onlyReportsHealth && !file.hasProjectBehavior && { "x-behavior": "compose" }),
    ...(spec.skipsRestorePoint && { "x-restore-point": false }),
    ...(updatesItself(spec) && { "x-auto-update": true }),
    ...omitEmpty({ container_name: context.names.get(pod?.main ?? "") }),
    ...explicitPodKey(spec, template),
    ...context.networks.renderService(spec),
  };
  if (pod === undefined) {
    return [[spec.name, { ...own, ...renderDependsOn(external) }]];
  }
  const initContainers = pod.others.filter(({ role }) => role === "init");
  const sidecars = pod.others.filter(({ role }) => role === "companion");
  const isNamed = spec.name !== pod.main || initContainers.length > 0;
  const last = initContainers.at(-1);
  const main: Entry = [
    pod.main,
    {
      ...own,
      ...(isNamed && { "x-pod": spec.name }),
      ...renderDependsOn([
        ...external,
        ...(last === undefined ? [] : [dependencyOn(last, "completed")]),
      ]),
    },
  ];
  return [
    ...initContainers.map((each, i): Entry => {
      const before = initContainers[i - 1];
      const depends = before === undefined ? [] : [dependencyOn(before, "completed")];
      const keys = renderContainer(spec, each, context);
      return [each.name, { ...keys, "x-pod": spec.name, ...renderDependsOn(depends) }];
    }),
    main,
    ...sidecars.map((each, i): Entry => {
      const isSorted = sidecars.every(({ name }, j) => name > (sidecars[j - 1]?.name ?? ""));
      const before = isSorted ? undefined : sidecars[i - 1];
      const healthy = each.startsAfterHealthy ?? [];
      const depends = [
        ...(before === undefined || healthy.includes(before.name)
          ? []
          : [dependencyOn(before, "started")]),
        ...healthy.map((name) => dependencyOn({ name }, "healthy")),
      ];
      const keys = renderContainer(spec, each, context);
      const network_mode = `service:${pod.main}`;
      return [each.name, { ...keys, network_mode, ...renderDependsOn(depends) }];
    }),
  ];
}

/**
 * The `container_name` of each container. The cluster stores them as aliases of the whole pod, so
 * without the file an alias goes to the container whose name it contains, or else to any other.
 */
function assignContainerNames(
  { template, network }: ServiceSpec,
  written: Manifest["containerNames"],
): ReadonlyMap<string, string> {
  if (written !== undefined && template.pod !== undefined) return written;
  const containers = containersOf(template).map(({ name }) => name);
  const free = new Set(network?.aliases);
  const names = new Map<string, string>();
  const assign = (container: string, fits: (alias: string) => boolean) => {
    const alias = free.values().find(fits);
    if (alias === undefined || names.has(container)) return;
    names.set(container, alias);
    free.delete(alias);
  };
  for (const name of containers.toSorted((a, b) => b.length - a.length)) {
    assign(name, (alias) => alias.includes(name));
  }
  for (const name of containers) assign(name, () => true);
  return names;
}

/** Without a pod of its own, `volumes_from` may be read as joining the pod of its source. */
function explicitPodKey(
  { name }: ServiceSpec,
  { volumeSources }: Pick<PodContainer, "volumeSources">,
): Keys {
  return volumeSources === undefined ? {} : { "x-pod": name };
}

function dependencyOn(
  { name }: { readonly name: string },
  condition: DependencySpec["condition"],
): Dependency {
  return { name, condition, isRequired: true, restart: false };
}

/** The `mayComplete` of one container that is rendered as a service of its own. */
function selectCompletion({ mayComplete }: ServiceSpec, name = ""): ServiceSpec["mayComplete"] {
  return mayComplete?.includes(name) ? [""] : undefined;
}

/** Renders a container as a Compose service without pod-level keys. */
function renderContainer(
  spec: ServiceSpec,
  container: PodContainer,
  context: ServiceRenderContext & { readonly names: ReadonlyMap<string, string> },
): Keys {
  const { name, role, startsAfterHealthy: _after, ...template } = container;
  const { namespace, containerExtensions } = spec;
  const extensions = containerExtensions?.[name];
  const any = { condition: "any", delayMs: 0, windowMs: 0 } as const;
  const keys = renderService(
    {
      namespace,
      name,
      labels: {},
      mode: { kind: "replicated", replicas: 1 },
      template: role === "init" ? { ...template, restart: any } : template,
      ports: [],
      ingress: [],
      update: {
        parallelism: 1,
        delayMs: 0,
        order: defaultsToStopFirst(template, undefined) ? "stop-first" : "start-first",
        monitorMs: 5_000,
        failureAction: "rollback",
        maxFailureRatio: 0,
      },
      placement: { constraints: [] },
      requiredPaths: spec.requiredPaths,
      mayComplete: selectCompletion(spec, name),
      ...(extensions !== undefined && { extensions }),
    },
    context,
  );
  const { restart: _default, ...initKeys } = keys;
  const isLongRunning = role === "companion" && template.restart.condition === "any";
  const restartsByDefault = !(isJobMode(spec.mode) || spec.onlyReportsHealth);
  return {
    ...(role === "init" ? initKeys : keys),
    ...omitEmpty({
      container_name: context.names.get(name),
      network_mode: spec.template.networkMode,
    }),
    ...explicitPodKey(spec, template),
    ...(isLongRunning && !restartsByDefault && { restart: "always" }),
  };
}

/** Returns the Compose service to depend on. For a pod, that is the awaited container. */
function nameInFile(
  all: readonly ServiceSpec[],
  service: string,
  condition: DependencySpec["condition"],
): string | undefined {
  const template = all.find(({ name }) => name === service)?.template;
  if (template?.pod === undefined) return template && service;
  const checked = template.pod.others.find(({ healthCheck }) => healthCheck !== undefined);
  const isMainChecked = template.healthCheck !== undefined;
  if (condition !== "healthy" || isMainChecked) return template.pod.main;
  return checked?.name ?? template.pod.main;
}

/** Uses `x-depends-on` for options that older tools reject. */
function renderDependsOn(dependencies: readonly Dependency[]): Keys {
  if (dependencies.length === 0) return {};
  const needsExtension = dependencies.some(({ isRequired, restart }) => !isRequired || restart);
  const entries = dependencies.map(({ name, condition, isRequired, restart }) => [
    name,
    omitEmpty({
      condition: conditions[condition],
      required: isRequired ? undefined : false,
      restart: restart || undefined,
    }),
  ]);
  return { [needsExtension ? "x-depends-on" : "depends_on"]: Object.fromEntries(entries) };
}
