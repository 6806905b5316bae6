// Collects the warnings about unbound and split storage that a deploy prints.

import type { ClusterFacts } from "../../api/views/service-views.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { isInScope } from "../../model/state/namespace-scope.ts";
import { detachedDataNotices, unboundDataNotices } from "./anonymous-volumes.ts";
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
