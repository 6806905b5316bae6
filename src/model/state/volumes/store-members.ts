// Recognizes the members of one store. A Compose file describes a cluster of MinIO, RabbitMQ or etcd
// as several services, which run the same image and keep separate data at the same mount target.

import { groupIndex } from "../../../lib/map-index.ts";
import { type ServiceSpec, withoutPin } from "../../spec/index.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { type StorageMount, slotCount, storageWithoutClaims } from "./storage-mounts.ts";

/**
 * Any service may turn out to have anonymous volumes. So many services of one image are no store,
 * and comparing each with all others would slow down a large deploy.
 */
const maxMembersWithoutDeclaredData = 32;

const servicesByStore = groupIndex(
  ({ spec }: Service) => memberStorage(spec).flatMap((mount) => storeKeys(spec, mount)),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

/** Finds the storage in which the other members of a service's store keep their data. */
export function findPeerStorage(state: ClusterState, spec: ServiceSpec): readonly StorageMount[] {
  return memberStorage(spec).flatMap((own) => {
    const groups = storeKeys(spec, own).map(
      (key) => servicesByStore(state.services).get(key) ?? [],
    );
    const isTooLarge = groups.some(({ length }) => length > maxMembersWithoutDeclaredData);
    if (own.kind === "image" && isTooLarge) return [];
    return [...new Set(groups.flat())]
      .filter((other) => serviceKeyOf(other.spec) !== own.service)
      .flatMap((other) => memberStorage(other.spec))
      .filter((mount) => targetOf(mount) === targetOf(own) && mount.name !== own.name);
  });
}

/**
 * Whether the spec alone shows that a mount holds data. Anonymous volumes exist only if the image
 * declares them, and a synced folder may be configuration that is never written.
 */
export function isDeclaredData({ kind, isRoaming }: StorageMount): boolean {
  return kind !== "image" && !isRoaming;
}

/** Cached, because placing one member looks at the storage of all others. */
const storageBySpec = new WeakMap<ServiceSpec, readonly StorageMount[]>();

/** The storage that may hold a member's data. Members often differ in their configuration files. */
export function memberStorage(spec: ServiceSpec): readonly StorageMount[] {
  return storageBySpec.getOrInsertComputed(spec, listMemberStorage);
}

function listMemberStorage(spec: ServiceSpec): readonly StorageMount[] {
  if (!mayBeMember(spec)) return [];
  const written = storageWithoutClaims(spec, spec.template, 1).filter((mount) => {
    const isConfigFile = mount.isRoaming && mount.spec?.delivery?.isFile === true;
    return mount.isWritten && !isConfigFile;
  });
  // Beside declared data, anonymous volumes are mostly caches, such as `node_modules`.
  return written.some(isDeclaredData) ? written.filter(({ kind }) => kind !== "image") : written;
}

/** Replicas spread by themselves, and pods have anti-affinity. `pack` asks for few nodes. */
export function mayBeMember(spec: ServiceSpec): boolean {
  const isSingle = spec.mode.kind === "replicated" && slotCount(spec) === 1;
  return isSingle && spec.template.sandbox === undefined && spec.placement.strategy !== "pack";
}

/**
 * Two images are the same if their names or their pins are. Members that were deployed at different
 * times may have different pins, and services with the same `build` have different image names.
 */
function storeKeys({ namespace, template }: ServiceSpec, mount: StorageMount): readonly string[] {
  const name = withoutPin(template.image);
  const pin = template.image.slice(name.length);
  const identities = pin === "" ? [name] : [name, pin];
  return identities.map((image) => `${namespace} ${image} ${targetOf(mount)}`);
}

/** Empty for anonymous volumes, whose targets only the image knows. */
function targetOf({ spec }: StorageMount): string {
  return spec?.target.replace(/\/$/, "") ?? "";
}
