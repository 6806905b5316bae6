// The StorageClass kind, and the built-in class.

import type { IStorageClass } from "kubernetes-models/storage.k8s.io/v1/StorageClass";
import { maskValues } from "../../../api/server/rbac/mask-spec.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import type { Protection } from "../../../model/spec/storage/protection-spec.ts";
import { builtInClass, defaultClassOf } from "../../../model/state/claims/claims.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { clusterCreatedAtMs } from "../cluster/facts.ts";
import { ageColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { nameOf, withMetadata } from "../object.ts";
import type { Resource, View, WriteContext } from "../resource.ts";
import { formatTime } from "../time.ts";
import { changedFields } from "./common.ts";
import { warnOfEarlierClaims } from "./compile-volume.ts";
import { compileClassProtection, protectionKeys } from "./protection.ts";
import { compileNfsDriver, compilePlugin } from "./sources.ts";

type ClassRecord = RecordOf<"storage-class">;

const defaultAnnotation = "storageclass.kubernetes.io/is-default-class";

/** Includes the well-known provisioners that do the same as one of Skein's. */
const backends = new Map<string, "local" | "nfs" | "plugin" | "none">([
  ["skein/local", "local"],
  ["rancher.io/local-path", "local"],
  ["k8s.io/minikube-hostpath", "local"],
  ["docker.io/hostpath", "local"],
  ["microk8s.io/hostpath", "local"],
  ["skein/nfs", "nfs"],
  ["nfs.csi.k8s.io", "nfs"],
  ["skein/plugin", "plugin"],
  ["kubernetes.io/no-provisioner", "none"],
]);

export const storageClassResource: Resource<IStorageClass> = {
  group: "storage.k8s.io",
  version: "v1",
  kind: "StorageClass",
  plural: "storageclasses",
  shortNames: ["sc"],
  isNamespaced: false,
  columns: [
    { name: "Name", cell: (each) => `${nameOf(each)}${isDefault(each) ? " (default)" : ""}` },
    { name: "Provisioner", cell: ({ provisioner }) => provisioner },
    { name: "ReclaimPolicy", cell: ({ reclaimPolicy = "" }) => reclaimPolicy },
    { name: "VolumeBindingMode", cell: ({ volumeBindingMode = "" }) => volumeBindingMode },
    {
      name: "AllowVolumeExpansion",
      cell: ({ allowVolumeExpansion = false }) => `${allowVolumeExpansion}`,
    },
    ageColumn,
  ],
  stored: {
    setDefaults(object) {
      object.reclaimPolicy ??= "Delete";
      object.volumeBindingMode ??= "Immediate";
    },
    validate,
    compile: (object, context) => ({ record: compile(object, context) }),
  },
  derived: {
    isStoredOnUpdate: true,
    groups: (view) => [
      {
        key: builtInClass,
        inputs: [defaultClassOf(view.state)],
        build: () => [renderBuiltIn(view)],
      },
    ],
  },
  // A plugin's options may include a password, which `kubectl apply` repeats in an annotation.
  redact: (object) =>
    object.parameters === undefined
      ? object
      : withMetadata(
          { ...object, parameters: maskValues(object.parameters) },
          { annotations: { [defaultAnnotation]: `${isDefault(object)}` } },
        ),
};

function isDefault({ metadata }: IStorageClass): boolean {
  return [defaultAnnotation, "storageclass.beta.kubernetes.io/is-default-class"].some(
    (key) => metadata?.annotations?.[key] === "true",
  );
}

function renderBuiltIn(view: View): IStorageClass {
  const { state } = view;
  return {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: {
      name: builtInClass,
      uid: deriveUuid(`${state.clusterId}/${builtInClass}`),
      creationTimestamp: formatTime(clusterCreatedAtMs(view)),
      annotations: { [defaultAnnotation]: `${defaultClassOf(state) === builtInClass}` },
    },
    provisioner: "skein/local",
    reclaimPolicy: "Retain",
    volumeBindingMode: "Immediate",
    allowVolumeExpansion: true,
  };
}

function validate(
  object: IStorageClass,
  { findings, previous }: WriteContext<IStorageClass>,
): void {
  if (!object.provisioner) findings.required("provisioner");
  findings.oneOf("reclaimPolicy", object.reclaimPolicy, ["Delete", "Retain"]);
  findings.oneOf("volumeBindingMode", object.volumeBindingMode, [
    "Immediate",
    "WaitForFirstConsumer",
  ]);
  for (const field of changedFields(previous ?? object, object, [
    "parameters",
    "provisioner",
    "reclaimPolicy",
    "volumeBindingMode",
  ])) {
    const detail = "field is immutable. Delete the class and create it again";
    if (field === "volumeBindingMode") findings.invalid(field, object.volumeBindingMode, detail);
    else findings.forbidden(field, detail);
  }
}

function compile(object: IStorageClass, context: WriteContext<IStorageClass>): ClassRecord {
  if (!context.previous) warnOfEarlierClaims("metadata.name", nameOf(object), context);
  const protection = compileProtection(object, context);
  // The policy cannot be changed later, so only a new class gets the warning.
  if (!context.previous && protection.replication && object.reclaimPolicy === "Delete")
    context.findings.warn(
      "reclaimPolicy",
      "with Delete, which is the default, deleting a claim also deletes all its copies and snapshots. To keep them, create the class with Retain",
    );
  return {
    type: "storage-class",
    ...protection,
    provisions: compileBackend(object, context.findings),
    nodes: object.allowedTopologies?.map(({ matchLabelExpressions = [] }) =>
      matchLabelExpressions.map(({ key = "", values = [] }) => ({ key, operator: "In", values })),
    ),
    ...(isDefault(object) && { isDefault: true }),
    ...(object.reclaimPolicy === "Delete" && { deletesData: true }),
  };
}

function compileProtection(
  { provisioner, parameters = {} }: IStorageClass,
  context: WriteContext<IStorageClass>,
): Protection {
  if (provisioner === "skein/local") return compileClassProtection(parameters, context);
  for (const key of protectionKeys.filter((each) => each in parameters))
    context.findings.forbidden(
      `parameters.${key}`,
      "copies, snapshots and backups need the provisioner skein/local. Use that one",
    );
  return {};
}

function compileBackend(
  { provisioner, parameters, mountOptions: options }: IStorageClass,
  findings: Findings,
): ClassRecord["provisions"] {
  const backend = backends.get(provisioner);
  if (options && backend !== "nfs") findings.warn("mountOptions", "applies only to NFS");
  if (backend === "plugin") return compilePlugin(findings, "parameters", parameters);
  if (backend === "nfs") {
    const { server = "", share: path = "", ...others } = parameters ?? {};
    if (!path.startsWith("/"))
      findings.invalid("parameters.share", path, "use the export's absolute path");
    // Ignoring `onDelete` or `subDir` would lose data.
    for (const key of Object.keys(others))
      findings.forbidden(
        `parameters.${key}`,
        "an NFS class takes only server and share. Remove it",
      );
    return { driver: compileNfsDriver(findings, "parameters", { server, path, options }) };
  }
  if (backend === undefined)
    findings.forbidden(
      "provisioner",
      `Skein cannot run ${provisioner}. Use skein/local, skein/nfs or skein/plugin`,
    );
  else if (parameters && provisioner !== "skein/local")
    findings.warn("parameters", `have no effect with ${provisioner}`);
  return backend === "local" ? {} : undefined;
}
