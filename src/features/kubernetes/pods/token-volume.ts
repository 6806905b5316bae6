// The volume as which a Pod shows the token that its node mounts. It is never stored or compiled.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IVolume } from "kubernetes-models/v1/Volume";
import { splitServiceKey } from "../../../lib/index.ts";
import {
  apiAuthoritySet,
  findAccount,
  tokenDirectory,
} from "../../../model/state/accounts/accounts.ts";
import { type ClusterState, sameValue, type Task, templateOf } from "../../../model/state/index.ts";
import { toAbsolutePath } from "../storage/sources.ts";

/** Tools recognize the prefix. Kubernetes generates no suffix with vowels. */
const volumeName = "kube-api-access-skein";

const namespaceField = { apiVersion: "v1", fieldPath: "metadata.namespace" };
const tokenVolume: IVolume = {
  name: volumeName,
  projected: {
    defaultMode: 0o644,
    sources: [
      { serviceAccountToken: { expirationSeconds: 3_600, path: "token" } },
      { configMap: { name: apiAuthoritySet.name, items: [{ key: "ca.crt", path: "ca.crt" }] } },
      { downwardAPI: { items: [{ path: "namespace", fieldRef: namespaceField }] } },
    ],
  },
};
const tokenMount = { name: volumeName, readOnly: true, mountPath: tokenDirectory };

export function mountsToken(state: ClusterState, task: Task): boolean {
  const sandbox = task.held ? undefined : templateOf(state, task)?.sandbox;
  if (sandbox?.serviceAccount === undefined) return false;
  const { namespace } = splitServiceKey(task.service);
  const account = findAccount(state, { namespace, name: sandbox.serviceAccount });
  return sandbox.mountsToken ?? account?.mountsToken ?? true;
}

export function hasTokenVolume({ volumes = [] }: IPodSpec): boolean {
  return volumes.some(({ name }) => name === volumeName);
}

/** A container's own mount at the token's path takes precedence. */
export function withTokenVolume(spec: IPodSpec): IPodSpec {
  if (hasTokenVolume(spec) || listContainers(spec).every(isTokenPathTaken)) return spec;
  const mounted = mapContainers(spec, (container) =>
    isTokenPathTaken(container)
      ? container
      : { ...container, volumeMounts: [...(container.volumeMounts ?? []), tokenMount] },
  );
  return { ...mounted, volumes: [...(spec.volumes ?? []), tokenVolume] };
}

/** Undoes {@link withTokenVolume}. A volume that was edited since is the user's own, and stays. */
export function withoutTokenVolume(spec: IPodSpec): IPodSpec {
  const { volumes: all = [], ...rest } = spec;
  const volumes = all.filter((volume) => !sameValue(volume, tokenVolume));
  if (volumes.length === all.length || spec.automountServiceAccountToken === false) return spec;
  const hasOtherMount = listContainers(spec)
    .flatMap(({ volumeMounts = [] }) => volumeMounts)
    .some((mount) => mount.name === volumeName && !sameValue(mount, tokenMount));
  if (hasOtherMount) return spec;
  const unmounted = mapContainers(rest, ({ volumeMounts: mounts = [], ...container }) => {
    const volumeMounts = mounts.filter(({ name }) => name !== volumeName);
    return { ...container, ...(volumeMounts.length > 0 && { volumeMounts }) };
  });
  return { ...unmounted, ...(volumes.length > 0 && { volumes }) };
}

/** In most images, /var/run is a link to /run. */
function isTokenPathTaken({ volumeMounts = [] }: IContainer): boolean {
  return volumeMounts
    .map(({ mountPath }) => toAbsolutePath(mountPath))
    .some((path) => path === tokenDirectory || `/var${path}` === tokenDirectory);
}

function listContainers({ containers, initContainers = [] }: IPodSpec): readonly IContainer[] {
  return [...initContainers, ...containers];
}

function mapContainers(spec: IPodSpec, change: (container: IContainer) => IContainer): IPodSpec {
  const { containers, initContainers } = spec;
  return {
    ...spec,
    containers: containers.map(change),
    ...(initContainers && { initContainers: initContainers.map(change) }),
  };
}
