// Manifests for the storage tests.

const accessModes = ["ReadWriteOnce"];
const request = { accessModes, resources: { requests: { storage: "1Gi" } } };

export function claim(name: string, spec: object = {}, namespace = "default") {
  return {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name, namespace },
    spec: { ...request, ...spec },
  };
}

export function volume(name: string, spec: object) {
  const common = { accessModes, capacity: { storage: "1Gi" }, storageClassName: "manual" };
  return {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name },
    spec: { ...common, ...spec },
  };
}

export function localVolume(name: string, node: string, path = "/mnt/disk") {
  const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
  return volume(name, {
    local: { path },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
  });
}

export function storageClass(name: string, fields: object = {}) {
  return {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name },
    provisioner: "skein/local",
    ...fields,
  };
}

type Parts = { readonly spec?: object; readonly pod?: object; readonly container?: object };

/** Its container mounts the volume `data` at `/data`. */
export function workload(kind: string, name: string, { spec, pod, container }: Parts) {
  const labels = { app: name };
  const volumeMounts = [{ name: "data", mountPath: "/data" }];
  const containers = [{ name: "app", image: "app:1", volumeMounts, ...container }];
  const template = { metadata: { labels }, spec: { containers, ...pod } };
  return {
    apiVersion: "apps/v1",
    kind,
    metadata: { name },
    spec: { selector: { matchLabels: labels }, template, ...spec },
  };
}

export function deployment(name: string, claimName: string, parts: Parts = {}) {
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName } }];
  return workload("Deployment", name, { ...parts, pod: { volumes, ...parts.pod } });
}

export function statefulSet(name: string, parts: Parts, claimSpec: object = {}) {
  const volumeClaimTemplates = [{ metadata: { name: "data" }, spec: { ...request, ...claimSpec } }];
  return workload("StatefulSet", name, {
    ...parts,
    spec: { serviceName: name, volumeClaimTemplates, ...parts.spec },
  });
}
