/**
 * Decides what `volume prune`, `volume rm` and `down -v` may delete. The planners use the views
 * that nodes derive from the storage records, and never select what may be the only copy of needed
 * data.
 */
import type { VolumeView } from "../../api/contract/index.ts";
import { composeLabels } from "../../model/spec/compose-origin.ts";

export type DeletionPlan = {
  readonly deleted: readonly VolumeView[];
  readonly spared: readonly { readonly volume: VolumeView; readonly why: string }[];
};

const keepReasons: Readonly<Record<string, string>> = {
  replacement: "it is an imported backup that takes over if the unreachable node is removed",
  current_lost: "the current data is lost, so it may be the last copy",
  diverged: "the data was reset, replaced or deleted since, so it may hold what no other copy has",
};

/** A synced folder that was taken down before cluster version 7 is known only by its name. */
const syncedName = /_[A-Za-z0-9-]+-[0-9a-f]{8}$/;

/** Whether this is a leftover copy, which the volume's services would not use. */
export function isLeftoverCopy({ status, wasLeft }: VolumeView): boolean {
  return status === "left" || wasLeft === true;
}

/** `volumes` come from all nodes that responded. `isUnattended`: no user confirms the list. */
export function planPrune(
  volumes: readonly VolumeView[],
  { isUnattended }: { readonly isUnattended: boolean },
): DeletionPlan {
  const candidates = volumes
    // A plugin may delete data that other nodes use.
    .filter(({ isOwn, kind }) => isOwn && kind !== "plugin")
    .filter(({ status }) => status === "unused" || status === "left");
  return partition(candidates, (view) => {
    if (view.role === "primary") return "its snapshots and standbys would be deleted with it";
    const risk = findLastCopyRisk(view, volumes);
    if (risk !== undefined || !isUnattended) return risk;
    if (view.status === "left") return "--yes skips leftover copies";
    const isSynced = view.isSynced || syncedName.test(view.name);
    return isSynced ? "it may be the only copy of what was written to a synced folder" : undefined;
  });
}

/** Why `volume rm` refuses these copies. `hasNode`: the command names their node too. */
export function removalRefusal(
  views: readonly VolumeView[],
  { hasNode }: { readonly hasNode: boolean },
): string | undefined {
  const used = views.find(({ status }) => status === "used");
  if (used !== undefined) {
    const spare = views.find(
      ({ name, status, role }) => name === used.name && status !== "used" && !role,
    );
    const remedy = spare
      ? `For the copy on ${spare.node}, add --node ${spare.node}`
      : "Remove that first.";
    return `The volume ${used.name} on ${used.node} is used by ${formatVolumeUsers(used) || "a task that is stopping"}, now or after a rollback. ${remedy}`;
  }
  const standby = views.find(
    (view) =>
      view.role === "standby" &&
      !views.some(
        ({ name, role, status }) => name === view.name && (role === "primary" || status === "lost"),
      ),
  );
  if (standby !== undefined)
    return `The volume ${standby.name} on ${standby.node} is a standby, which the cluster would replace. Lower x-copies, or remove the volume from its primary.`;
  for (const view of views.filter(({ status }) => status === "lost" || status === "left")) {
    const { name, node, status, storage: volume = name } = view;
    if (status === "lost" && (view.services.length > 0 || view.heldBy)) {
      return `${formatVolumeUsers(view)} still needs the lost volume ${name} on ${node}. To start empty: skein volume reset ${volume} --node ${node}`;
    }
    const risk = hasNode ? undefined : findLastCopyRisk(view, views);
    if (risk === undefined) continue;
    return `The volume ${name} on ${node} was not removed: ${risk}. To delete it anyway, add --node ${node}`;
  }
  return undefined;
}

type Project = {
  readonly namespace: string | undefined;
  /** The keys of the services that are removed. */
  readonly services: readonly string[];
  /** Whether they declare a volume as their own: neither external nor a synced folder. */
  readonly declares: (volume: string) => boolean;
};

/** `down -v` deletes the volumes that the cluster created for a project, unless others use them. */
export function planProjectDeletion(
  volumes: readonly VolumeView[],
  { namespace, services, declares }: Project,
): DeletionPlan {
  const candidates = volumes.filter(
    ({ name, originalOf = name, storage, labels }) =>
      declares(originalOf) ||
      services.some((key) => key === storage || key === labels["skein.service"]),
  );
  return partition(candidates, ({ name, originalOf, isOwn, kind, labels }) => {
    const [user] = volumes
      .filter((copy) => copy.name === name || copy.name === originalOf)
      .flatMap((copy) => [
        ...copy.services.concat(copy.heldBy ?? []),
        ...copy.containers.map((each) => each.name),
      ])
      .filter((key) => !services.includes(key));
    if (user !== undefined) return `${user} uses it`;
    if (composeLabels.project in labels) return "Compose created it";
    if (kind === "plugin") return "its plugin may delete data that others use";
    const creator = labels["skein.namespace"] ?? labels["skein.service"]?.split("/")[0];
    return isOwn && creator === namespace ? undefined : "it was not created for this project";
  });
}

/** The copies that need a request to be deleted. Standbys go with their primary. */
export function withoutStandbys(views: readonly VolumeView[]): readonly VolumeView[] {
  return views.filter(({ role }) => role !== "standby");
}

/** Names everything that is deleted with a copy. `all` has the copies on all nodes. */
export function describeDeletion(view: VolumeView, all: readonly VolumeView[]): string {
  const { name, node, role, status, contains = [] } = view;
  if (role === "orphan")
    return `the pool ${name} on ${node}, with the data and all snapshots of ${contains.join(", ") || "its volumes"}`;
  const revisions = view.isForRollback
    ? `, and the earlier revisions of ${view.services.join(", ")} that mount it`
    : "";
  const data = `the data of volume ${name} on ${node}${revisions}`;
  // After a loss, the other copies are kept.
  if (role !== "primary" || status === "lost") return data;
  const standbys = all.flatMap((each) =>
    each.name === name && each.role === "standby" ? each.node : [],
  );
  return `${data}, with all its snapshots${standbys.length > 0 ? ` and its copies on ${standbys.join(", ")}` : ""}`;
}

/** Lists a copy's users. Services do not use a leftover copy, but the one on another node. */
export function formatVolumeUsers({ status, services, heldBy, containers }: VolumeView): string {
  return [
    ...(status === "left" ? [] : services.concat(heldBy ?? [])),
    ...containers.map(({ name }) => `container ${name}`),
  ].join(", ");
}

/** A leftover copy is redundant only while its successors are known to be intact. */
function findLastCopyRisk(view: VolumeView, volumes: readonly VolumeView[]): string | undefined {
  if (!isLeftoverCopy(view)) return undefined;
  const { keepReason, supersededBy = [] } = view;
  if (keepReason !== undefined) return keepReasons[keepReason] ?? keepReason;
  const intact = volumes
    .filter((each) => each.name === (view.originalOf ?? view.name) && !isLeftoverCopy(each))
    .filter(({ status }) => !["lost", "incomplete", "standby"].includes(status))
    .map(({ node }) => node);
  if (intact.length > 0 && supersededBy.every((node) => intact.includes(node))) return undefined;
  return "the current data is unreachable or damaged, so it may be the last copy";
}

function partition(
  candidates: readonly VolumeView[],
  findKeepReason: (view: VolumeView) => string | undefined,
): DeletionPlan {
  const evaluated = candidates.map((volume) => ({ volume, why: findKeepReason(volume) }));
  return {
    deleted: evaluated.flatMap(({ volume, why }) => (why === undefined ? volume : [])),
    spared: evaluated.flatMap(({ volume, why }) => (why === undefined ? [] : { volume, why })),
  };
}
