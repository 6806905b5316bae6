// Resolves the `claim` mounts of a replica, and finds the services and tasks that mount a claim.

import { groupIndex } from "../../../lib/map-index.ts";
import { type MountSpec, mountsOf, type ServiceSpec, type TaskTemplate } from "../../spec/index.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
  templateOf,
} from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import {
  boundVolumeOf,
  type Claim,
  findClaim,
  type PersistentVolume,
  volumesWithSource,
} from "./claims.ts";

export type ClaimMount = {
  readonly name: string;
  readonly mount: MountSpec;
  readonly claim: Claim | undefined;
  readonly volume: PersistentVolume | undefined;
};

/** `data-db-0` for the template `data` and the first slot of `db`. */
export function slotClaimName(source: string, { sandbox }: TaskTemplate, slot: number): string {
  const naming = sandbox?.naming;
  return naming?.kind === "ordinal"
    ? `${source}-${naming.prefix}-${naming.first + slot - 1}`
    : source;
}

export function claimNameOf(
  { source = "", isPerSlot }: MountSpec,
  template: TaskTemplate,
  slot: number,
): string {
  return isPerSlot ? slotClaimName(source, template, slot) : source;
}

export function claimSpecsOf(template: TaskTemplate): readonly MountSpec[] {
  return template.sandbox ? mountsOf(template).filter(({ kind }) => kind === "claim") : [];
}

export function claimMounts(
  state: ClusterState,
  { namespace }: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): readonly ClaimMount[] {
  return claimSpecsOf(template).map((mount) => {
    const name = claimNameOf(mount, template, slot);
    const claim = findClaim(state, namespace, name);
    return { name, mount, claim, volume: claim && boundVolumeOf(state, claim) };
  });
}

export function claimsOfTask(state: ClusterState, task: Task): readonly ClaimMount[] {
  const spec = state.services.get(task.service)?.spec;
  const template = task.held === undefined ? templateOf(state, task) : undefined;
  return spec && template ? claimMounts(state, spec, template, task.slot) : [];
}

/** The volume or bind mount that a `claim` mount stands for. */
export function toBoundMount(
  { isPerSlot: _perSlot, propagation, recursive, ...mount }: MountSpec,
  { record }: PersistentVolume,
): MountSpec {
  return {
    ...mount,
    ...record.mount,
    readOnly: mount.readOnly || record.mount.readOnly,
    ...(record.mount.kind === "volume" ? { noCopy: true } : { propagation, recursive }),
  };
}

/** The same for the claims of all slots. */
function indexKey(namespace: string, name: string): string {
  return `${namespace}/${name.replace(/-\d+$/, "")}`;
}

const servicesByClaim = groupIndex(
  ({ spec, templates }: Service) =>
    [spec.template, ...templates.values()].flatMap((template) =>
      claimSpecsOf(template).map((mount) =>
        indexKey(spec.namespace, claimNameOf(mount, template, 1)),
      ),
    ),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

type ClaimName = Pick<Claim, "namespace" | "name">;

/** Includes every service that mounts the claim in some revision and slot, and possibly others. */
function servicesThatMayClaim(state: ClusterState, { namespace, name }: ClaimName) {
  return servicesByClaim(state.services).get(indexKey(namespace, name)) ?? [];
}

/** The same for the claims that are bound to an engine volume or host path. */
export function servicesThatMayBind(state: ClusterState, source: string): readonly Service[] {
  return volumesWithSource(state, source).flatMap(({ record: { claim } }) =>
    claim ? servicesThatMayClaim(state, claim) : [],
  );
}

/** The unfinished tasks of existing services that mount a claim, stopped ones included. */
export function tasksWithClaim(state: ClusterState, claim: ClaimName): readonly Task[] {
  return servicesThatMayClaim(state, claim)
    .flatMap(({ spec }) => tasksOf(state, serviceKeyOf(spec)))
    .filter(
      (task) =>
        task.result === undefined &&
        claimsOfTask(state, task).some(({ name }) => name === claim.name),
    );
}
