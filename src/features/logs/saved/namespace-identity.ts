/**
 * Tells a namespace from an earlier one of the same name. A namespace has no id: it exists while it
 * has members. But no member survives its deletion, so it is still the same if any member that was
 * noted earlier still exists. This works on a node that missed the deletion. Creation times serve
 * only as ids, so clock skew does not matter.
 *
 * A namespace that has lost all noted members counts as another. Kubernetes objects that are
 * restored into the same cluster keep their creation times, so theirs counts as the same.
 */
import { z } from "zod";
import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { type ClusterState, servicesIn } from "../../../model/state/index.ts";
import {
  builtInNamespaces,
  findNamespaceObject,
  objectKey,
  objectsInNamespace,
} from "../../../model/state/objects/stored-object.ts";

export const namespaceIdentitySchema = z.object({
  clusterId: z.string(),
  name: z.string(),
  /** Kubernetes does not allow deleting it. */
  isBuiltIn: z.boolean(),
  services: z.array(z.object({ name: z.string(), createdAtMs: z.number() })),
  objects: z.array(z.object({ key: z.string(), createdAtMs: z.number() })),
});

export type NamespaceIdentity = z.infer<typeof namespaceIdentitySchema>;

/** The oldest members are noted, since they are the likeliest to stay. */
const maxOtherMembers = 4;

/**
 * Identifies the namespace of an existing service. For a Compose service only Compose services
 * count, since `down` ends a project even if Kubernetes objects share its namespace.
 */
export function identifyNamespace(state: ClusterState, key: ServiceKey): NamespaceIdentity {
  const { namespace } = splitServiceKey(key);
  const own = state.services.get(key);
  const isKubernetes = own?.spec.owner !== undefined;
  const others = servicesIn(state, namespace)
    .flatMap((other) => state.services.get(other) ?? [])
    .filter((service) => service !== own && (service.spec.owner !== undefined) === isKubernetes)
    .sort((a, b) => a.createdAtMs - b.createdAtMs)
    .slice(0, maxOtherMembers);
  return {
    clusterId: state.clusterId,
    name: namespace,
    isBuiltIn: isKubernetes && builtInNamespaces.includes(namespace),
    services: [own, ...others]
      .filter((service) => service !== undefined)
      .map(({ spec, createdAtMs }) => ({ name: spec.name, createdAtMs })),
    objects: isKubernetes ? listStableObjects(state, namespace) : [],
  };
}

function listStableObjects(state: ClusterState, namespace: string): NamespaceIdentity["objects"] {
  const oldest = [...objectsInNamespace(state, namespace).values()]
    .sort((a, b) => a.createdAtMs - b.createdAtMs)
    .slice(0, maxOtherMembers);
  return [findNamespaceObject(state, namespace), ...oldest]
    .filter((object) => object !== undefined)
    .filter((object) => object.deletedAtMs === undefined)
    .map((object) => ({ key: objectKey(object), createdAtMs: object.createdAtMs }));
}

/** Whether the namespace has existed ever since it was identified. */
export function isSameNamespace(state: ClusterState, identity: NamespaceIdentity): boolean {
  if (identity.clusterId !== state.clusterId) return false;
  const hasService = identity.services.some(
    ({ name, createdAtMs }) =>
      state.services.get(serviceKey(identity.name, name))?.createdAtMs === createdAtMs,
  );
  const hasObject = identity.objects.some(({ key, createdAtMs }) => {
    const object = state.objects?.get(key);
    return object?.createdAtMs === createdAtMs && object.deletedAtMs === undefined;
  });
  return identity.isBuiltIn || hasService || hasObject;
}

/** Whether another namespace has taken its name. */
export function isNamespaceReplaced(state: ClusterState, identity: NamespaceIdentity): boolean {
  return !isSameNamespace(state, identity) && servicesIn(state, identity.name).length > 0;
}
