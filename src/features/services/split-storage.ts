// Warns when containers that expect to share storage may run on different nodes.

import type { NodeId, ServiceKey } from "../../lib/index.ts";
import {
  networkShareId,
  rendezvousPaths,
  runsPerNode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { preparesCopies } from "../../model/spec/one-off.ts";
import {
  type ClusterState,
  findLocation,
  findUnmetConstraint,
  namedStorageWithoutClaims,
  nodeName,
  type Observations,
  replicaStorage,
  reportedProbe,
  type StorageMount,
  serviceKeyOf,
  slotCount,
  storageOf,
  tasksOf,
} from "../../model/state/index.ts";
import {
  isSharedByReplicas,
  listReplicaLocations,
  nodesOfLocations,
  toReplicaMount,
} from "../../model/state/volumes/replica-sharing.ts";
import { serviceStorageMounts } from "../../model/state/volumes/storage-mounts.ts";
import { describeMount } from "./describe-mount.ts";

type Cluster = { readonly state: ClusterState; readonly observations: Observations };
/** `findSpec` prefers the specs that are about to be deployed. */
type Facts = Cluster & { readonly findSpec: (key: ServiceKey) => ServiceSpec | undefined };

/** A service's use of a node-local resource. */
type Use = Pick<StorageMount, "name" | "isWritten"> & {
  readonly spec: ServiceSpec;
  readonly label: string;
  /** Absent for socket directories and host namespaces, which hold no data. */
  readonly mount?: StorageMount;
};

/**
 * Warns of storage that `specs` would share on a single host, but not in this cluster.
 * `others` are the remaining services that the caller may see.
 */
export function splitStorageNotices(
  { state, observations }: Cluster,
  specs: readonly ServiceSpec[],
  others: readonly ServiceSpec[],
): string[] {
  const proposed = new Map(specs.map((spec) => [serviceKeyOf(spec), spec]));
  const findSpec = (key: ServiceKey) => proposed.get(key) ?? state.services.get(key)?.spec;
  const facts = { state, observations, findSpec };
  const unprepared = specs.flatMap((spec) => unpreparedCopyNotices(facts, spec));
  if (facts.state.nodes.size < 2) return unprepared;
  const own = specs.flatMap(listUses).filter((use) => !isSharedPath(facts, use));
  if (own.length === 0) return unprepared;
  const all = [...own, ...others.flatMap(listUses)];
  const notices = own.flatMap((use) => {
    const sharers = all.filter((other) => overlaps(use, other));
    if (!sharers.some(({ isWritten }) => isWritten)) return [];
    return splitByReplicas(facts, use) ?? splitByPlacement(facts, use, sharers) ?? [];
  });
  return [...new Set(notices), ...unprepared];
}

function listUses(spec: ServiceSpec): Use[] {
  if (spec.isStopped) return [];
  // The host paths of a DaemonSet are meant to be each node's own.
  if (spec.template.sandbox && runsPerNode(spec.mode)) return [];
  // A claim is never split, because all its users share one location.
  const nextSlotNames = new Set(
    namedStorageWithoutClaims(spec, spec.template, 2).map(({ name }) => name),
  );
  // A template in the name asks for storage per slot or per node.
  const data = namedStorageWithoutClaims(spec, spec.template, 1)
    .filter(({ name, isShared }) => !isShared && nextSlotNames.has(name) && !name.includes("{{"))
    .map((mount) => ({ ...mount, spec, label: describeMount(mount), mount }));
  const rendezvous = rendezvousPaths(spec.template).map(({ path, isWritten }) => {
    const label = path.replace(/^\/proc\/1\/ns\/(\w+)$/, "the host's $1 namespace");
    return { name: path, isWritten, spec, label };
  });
  return [...data, ...rendezvous];
}

/** Whether the nodes have found a host path to be the same directory on all of them. */
function isSharedPath(facts: Facts, { name, mount }: Use): boolean {
  if (mount?.kind !== "path") return false;
  const ids = new Set(
    facts.state.nodes.keys().map((id) => reportedProbe(facts.observations, id, name)?.shareId),
  );
  const locations = storageOf(facts.state).get(name)?.locations ?? [];
  return (
    (ids.size === 1 && !ids.has(undefined)) ||
    locations.some(({ shareId }) => shareId === networkShareId)
  );
}

function overlaps(a: Use, b: Use): boolean {
  return `${a.name}/`.startsWith(`${b.name}/`) || b.name.startsWith(`${a.name}/`);
}

function splitByReplicas(facts: Facts, { spec, label, mount }: Use): string | undefined {
  if (mount === undefined || !hasReplicas(spec) || eligibleNodes(facts, spec).size < 2)
    return undefined;
  // Its service gets the warning.
  if (preparesCopies(spec)) return undefined;
  const nextSlot = replicaStorage(facts.state, spec, spec.template, 2);
  const isPinned = replicaStorage(facts.state, spec, spec.template, 1).some(
    ({ name, kind, binding, isShared }) => {
      if (binding) return !isShared && nextSlot.some((other) => other.name === name);
      return kind !== "image" && storageOf(facts.state).get(name)?.isSingle;
    },
  );
  if (isPinned && !runsPerNode(spec.mode)) return undefined;
  const isShared = isSharedByReplicas(toReplicaMount(spec, mount, facts.findSpec));
  const isApart = isShared && hasDataApart(facts, spec);
  // Files that roam have no location yet, so only the tasks show that they are split.
  if (isShared && !isApart && !(mount.isRoaming && runsApart(facts, spec))) return undefined;
  const problem = `${label} is split: replicas of ${serviceKeyOf(spec)} on different nodes do not see the same files.`;
  // A constraint would only keep them from their data.
  if (isApart) {
    const remedy =
      mount.kind === "path"
        ? "To share the files, move them to a file server."
        : "See: skein status";
    return `${problem} They stay with the data that they have. ${remedy}`;
  }
  const alternative = mount.isRoaming ? "add `:ro` if it is only read" : "use shared storage";
  return `${problem} If they have to, keep them on one node with \`${placementKey(spec)}\`, or ${alternative}.`;
}

function runsApart({ state }: Facts, spec: ServiceSpec): boolean {
  const tasks = tasksOf(state, serviceKeyOf(spec)).filter(({ desired }) => desired === "running");
  return new Set(tasks.map(({ nodeId }) => nodeId)).size > 1;
}

/** Whether the replicas already have data on several nodes, which keeps them there. */
function hasDataApart({ state, findSpec }: Facts, spec: ServiceSpec): boolean {
  const mounts = serviceStorageMounts(state, spec).filter(({ binding }) => binding === undefined);
  const byName = new Map(mounts.map((mount) => [mount.name, mount]));
  const locations = [...byName.values()].flatMap((each) =>
    listReplicaLocations(state, toReplicaMount(spec, each, findSpec)),
  );
  return nodesOfLocations(locations).size > 1;
}

/** Warns of storage that a job prepares for a service whose replicas have several copies of it. */
function unpreparedCopyNotices(facts: Facts, spec: ServiceSpec): string[] {
  if (spec.isStopped || !hasReplicas(spec)) return [];
  const secondSlot = namedStorageWithoutClaims(spec, spec.template, 2);
  const uses = listUses(spec).filter((use) => !isSharedPath(facts, use));
  const notices: string[] = [];
  for (const mount of namedStorageWithoutClaims(spec, spec.template, 1)) {
    const isPerSlot = !secondSlot.some(({ name }) => name === mount.name);
    const preparesAll = (job: ServiceSpec) =>
      runsPerNode(job.mode) ||
      ((isPerSlot || preparesCopies(job)) && slotCount(job) >= slotCount(spec));
    const { preparedBy } = toReplicaMount(spec, mount, facts.findSpec);
    const jobs = preparedBy.filter((job) => !preparesAll(job));
    if (jobs.length === 0) continue;
    const isPerNode = mount.name.includes("{{") && eligibleNodes(facts, spec).size > 1;
    const isSplit = uses.some(
      (use) => use.name === mount.name && splitByReplicas(facts, use) !== undefined,
    );
    if (!(isPerSlot && slotCount(spec) > 1) && !isPerNode && !isSplit) continue;
    const names = jobs.map(({ name }) => name).join(" and ");
    const verb = jobs.length === 1 ? "prepares" : "prepare";
    notices.push(
      `${names} ${verb} only one copy of ${describeMount(mount)}, but the replicas of ${serviceKeyOf(spec)} have several. To prepare each, use an init container (\`x-pod\`) instead.`,
    );
  }
  return notices;
}

function splitByPlacement(facts: Facts, use: Use, sharers: readonly Use[]): string | undefined {
  const partners = sharers.filter(
    (other) =>
      other.spec !== use.spec &&
      (use.isWritten || other.isWritten) &&
      (use.mount !== undefined || other.spec.namespace === use.spec.namespace),
  );
  for (const other of partners) {
    const [here, there] = [expectedNodes(facts, use), expectedNodes(facts, other)];
    if (here.size === 0 || there.size === 0 || !here.isDisjointFrom(there)) continue;
    const describe = ({ spec }: Use, nodes: ReadonlySet<NodeId>) =>
      `${serviceKeyOf(spec)} (${[...nodes]
        .map((id) => nodeName(facts.state, id))
        .sort()
        .join(", ")})`;
    const pair = [describe(use, here), describe(other, there)].sort().join(" and ");
    const { label } = other.name.length > use.name.length ? other : use;
    return `${label} is split: ${pair} use it on different nodes. If they have to share it, give them the same \`${placementKey(use.spec)}\`.`;
  }
  return undefined;
}

/** Where a service runs, else where its data binds it, else where it may run. */
function expectedNodes(facts: Facts, { spec }: Use): ReadonlySet<NodeId> {
  const eligible = eligibleNodes(facts, spec);
  const running = tasksOf(facts.state, serviceKeyOf(spec)).filter(
    ({ desired }) => desired === "running",
  );
  if (runsPerNode(spec.mode) || (hasReplicas(spec) && running.length < slotCount(spec)))
    return eligible;
  const locations = replicaStorage(facts.state, spec, spec.template, 1).flatMap(
    (mount) => findLocation(facts.state, mount) ?? [],
  );
  const known = [running, locations].map((list) =>
    eligible.intersection(new Set(list.map(({ nodeId }) => nodeId))),
  );
  return known.find(({ size }) => size > 0) ?? eligible;
}

function eligibleNodes({ state, observations }: Facts, spec: ServiceSpec): ReadonlySet<NodeId> {
  const nodes = state.nodes
    .values()
    .filter(
      (node) =>
        findUnmetConstraint(spec, { node, report: observations.reports.get(node.id) }) ===
        undefined,
    );
  return new Set(nodes.map(({ id }) => id));
}

function hasReplicas(spec: ServiceSpec): boolean {
  return runsPerNode(spec.mode) || slotCount(spec) > 1;
}

function placementKey({ template }: ServiceSpec): string {
  return template.sandbox ? "nodeSelector" : "x-machines";
}
