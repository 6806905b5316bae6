// Collects the warnings about unbound and split storage that a deploy prints.

import type { ClusterFacts } from "../../api/views/service-views.ts";
import { keepsAnonymousVolumes, type ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, locationNodeName, serviceKeyOf } from "../../model/state/index.ts";
import { isInScope } from "../../model/state/namespace-scope.ts";
import { listBoundSlots, listCoveredTargets } from "../../model/state/volumes/storage-mounts.ts";
import { pinnedStorageNotices } from "./protection/pinned-storage.ts";
import { splitStorageNotices } from "./split-storage.ts";

type Options = {
  /** The services that the same change removes. */
  readonly removed?: readonly ServiceSpec[];
  /** The namespaces that the caller may see. Undefined: all. */
  readonly within?: readonly string[] | undefined;
};

/** The warnings about storage for a deploy of `specs`. */
export function collectStorageNotices(
  facts: Pick<ClusterFacts, "state" | "observations">,
  specs: readonly ServiceSpec[],
  { removed = [], within }: Options,
): string[] {
  const changed = new Set([...specs, ...removed].map(serviceKeyOf));
  const others = [...facts.state.services]
    .filter(([key, { spec }]) => !changed.has(key) && isInScope(within, spec.namespace))
    .map(([, { spec }]) => spec);
  return [
    ...specs.flatMap((spec) => unboundDataNotices(facts.state, spec)),
    ...splitStorageNotices(facts, specs, others),
  ];
}

type Selection = { readonly namespace: string; readonly service?: string | undefined };

/** The specs of a namespace, or of one of its services. */
export function selectSpecs(state: ClusterState, { namespace, service }: Selection): ServiceSpec[] {
  return [...state.services.values()]
    .map(({ spec }) => spec)
    .filter((spec) => spec.namespace === namespace)
    .filter((spec) => service === undefined || spec.name === service);
}

/** The warnings for a deployed namespace or service, including those that only a rollout reveals. */
export function collectDeployedStorageNotices(
  facts: Pick<ClusterFacts, "state" | "observations">,
  selection: Selection,
  within?: Options["within"],
): string[] {
  const specs = selectSpecs(facts.state, selection);
  return [
    ...collectStorageNotices(facts, specs, { within }),
    ...specs.flatMap((spec) => detachedDataNotices(facts.state, spec)),
    ...pinnedStorageNotices(facts.state, specs),
  ];
}

/** Warns of recorded anonymous volumes that `spec` treats as scratch space. */
function unboundDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  if (keepsAnonymousVolumes(spec) || listBoundSlots(state, spec).length > 0) return [];
  return listAnonymousVolumes(state, spec)
    .filter(({ isDetached }) => !isDetached)
    .map(
      ({ name, target, node }) =>
        `${serviceKeyOf(spec)} may run several tasks, so it is no longer bound to its anonymous volume ${name} on ${node}: new tasks may start with an empty ${target}. To keep using the data, undo the change, or export and import it. See: skein volume ls`,
    );
}

/** Warns of anonymous volumes that a running service has lost, as when its image moved a `VOLUME`. */
function detachedDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  const key = serviceKeyOf(spec);
  return listAnonymousVolumes(state, spec)
    .filter(({ isDetached }) => isDetached)
    .map(
      ({ name, target, node }) =>
        `${key} no longer mounts an anonymous volume at ${target}, and leaves the data of volume ${name} behind on ${node}. A rollback to a revision that mounted it brings it back. See: skein history ${key}`,
    );
}

/** The recorded ones, without those that a declared mount replaces. */
function listAnonymousVolumes(state: ClusterState, spec: ServiceSpec) {
  return (state.storage?.get(serviceKeyOf(spec))?.locations ?? []).flatMap((location) =>
    (location.imageVolumes ?? [])
      .filter(({ target }) => !listCoveredTargets(spec.template).includes(target))
      .map((volume) => ({ ...volume, node: locationNodeName(state, location) })),
  );
}
