// Warns when one node holds all members of a store, whose own redundancy then protects nothing.

import type { ClusterFacts } from "../../api/views/service-views.ts";
import type { NodeId, ServiceKey } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  desiredReplicas,
  findLocation,
  namedStorageWithoutClaims,
  type Service,
  type StorageMount,
  serviceKeyOf,
  statusOf,
  tasksOf,
} from "../../model/state/index.ts";
import {
  belongTogether,
  findPeerStorage,
  isDeclaredData,
  memberStorage,
} from "../../model/state/volumes/store-members.ts";
import { predictNodes } from "../../scheduler/index.ts";
import { describeMount } from "./describe-mount.ts";

type Facts = Pick<ClusterFacts, "state" | "observations"> & { readonly now: number };

const list = new Intl.ListFormat("en-GB");

/** Checks the stores that `specs` belong to. The state must contain those services. */
export function unspreadStoreNotices(facts: Facts, specs: readonly ServiceSpec[]): string[] {
  if (facts.state.nodes.size < 2) return [];
  const notices: string[] = [];
  const checked = new Set<ServiceKey>();
  for (const key of specs.map(serviceKeyOf)) {
    if (checked.has(key)) continue;
    const members = findMembers(facts, key);
    for (const { spec } of members) checked.add(serviceKeyOf(spec));
    if (members.length < 2) continue;
    const nodes = new Set(findNodes(facts, members));
    if (nodes.size === 1 && !nodes.has(undefined)) notices.push(describe(facts.state, members));
  }
  return notices;
}

/** The members of a service's store that should run and have data, sorted by name. */
function findMembers(facts: Facts, first: ServiceKey): readonly Service[] {
  const keys = new Set([first]);
  const members: Service[] = [];
  for (const key of keys) {
    const service = facts.state.services.get(key);
    if (service === undefined || service.spec.isStopped || desiredReplicas(service) === 0) continue;
    if (!memberStorage(service.spec).some((mount) => holdsData(facts, mount))) continue;
    members.push(service);
    for (const mount of findPeerStorage(facts.state, service.spec)) {
      const peer = facts.state.services.get(mount.service);
      if (peer === undefined || !holdsData(facts, mount)) continue;
      if (belongTogether(service.spec, peer.spec)) keys.add(mount.service);
    }
  }
  return members.sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1));
}

function holdsData({ state, observations }: Facts, mount: StorageMount): boolean {
  if (isDeclaredData(mount) || findLocation(state, mount) !== undefined) return true;
  // Anonymous volumes are recorded only some time after their task has started.
  const tasks = mount.kind === "image" ? tasksOf(state, mount.service) : [];
  return tasks.some((task) => statusOf(observations, task)?.holdsVolumes === true);
}

/** The node of each member: where its data is, else where it runs, else where it would be placed. */
function findNodes(facts: Facts, members: readonly Service[]): readonly (NodeId | undefined)[] {
  const known: NodeId[] = [];
  const unplaced: Service[] = [];
  for (const member of members) {
    const [location] = memberStorage(member.spec).flatMap(
      (mount) => findLocation(facts.state, mount) ?? [],
    );
    const tasks = tasksOf(facts.state, serviceKeyOf(member.spec));
    const node = location?.nodeId ?? tasks.find(({ desired }) => desired === "running")?.nodeId;
    if (node === undefined) unplaced.push(member);
    else known.push(node);
  }
  return unplaced.length === 0 ? known : [...known, ...predictNodes(facts, unplaced)];
}

/** The node is not named: a prediction may differ in it, and the warning would be printed twice. */
function describe(state: ClusterState, members: readonly Service[]): string {
  const names = list.format(members.map(({ spec }) => serviceKeyOf(spec)));
  const problem = `${names} look like members of one store, and all are on one node: if it fails, they all stop.`;
  const optOut = "If that is intended, give them `x-placement: {strategy: pack}`.";
  return `${problem} ${suggestRemedy(state, members)} ${optOut}`;
}

function suggestRemedy(state: ClusterState, members: readonly Service[]): string {
  const shared = listSharedMounts(members);
  if (shared.length > 0) {
    return `They stay together because they share ${list.format(shared)}. Give each its own, or use a local file or folder with \`:ro\`.`;
  }
  const sharer = findServiceOfSeveral(state, members);
  if (sharer !== undefined) {
    return `They stay together because ${sharer} mounts the data of several. Give each member such a service of its own.`;
  }
  if (members.some(({ spec }) => spec.placement.constraints.length > 0)) {
    return "Check that their placement constraints allow other nodes.";
  }
  const data = members.flatMap(({ spec }) => memberStorage(spec));
  if (data.some(({ kind }) => kind === "path")) {
    return "Data never moves by itself. To move a member, stop it, copy its directory, and run: `skein volume adopt PATH --from NODE --node NODE`.";
  }
  return "Data never moves by itself. To move a member: `skein volume copy VOLUME --to NODE`.";
}

/** Describes the node-local storage that several members mount. */
function listSharedMounts(members: readonly Service[]): readonly string[] {
  const mounts = members.flatMap(({ spec }) => listTyingMounts(spec));
  const shared = mounts.filter((mount) =>
    mounts.some(({ name, service }) => name === mount.name && service !== mount.service),
  );
  return [...new Set(shared.map(describeMount))];
}

/** Finds a service, such as a backup, that mounts the storage of more than one member. */
function findServiceOfSeveral(
  state: ClusterState,
  members: readonly Service[],
): ServiceKey | undefined {
  const data = members.flatMap(({ spec }) => memberStorage(spec));
  const namespace = members[0]?.spec.namespace;
  for (const [key, { spec }] of state.services) {
    if (spec.namespace !== namespace) continue;
    const names = namedStorageWithoutClaims(spec, spec.template, 1).map(({ name }) => name);
    const mounted = data.filter(({ name }) => names.includes(name));
    if (new Set(mounted.map(({ service }) => service)).size > 1) return key;
  }
  return undefined;
}

/** Each node can have its own copy of a read-only host path, but not of a volume. */
function listTyingMounts(spec: ServiceSpec): readonly StorageMount[] {
  return namedStorageWithoutClaims(spec, spec.template, 1).filter(
    ({ kind, isWritten, isShared }) => !isShared && (isWritten || kind !== "path"),
  );
}
