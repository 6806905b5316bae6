// The PersistentVolume kind. A provisioned one has no document until a client edits it.

import type { IPersistentVolume } from "kubernetes-models/v1/PersistentVolume";
import { maskValues } from "../../../api/server/rbac/mask-spec.ts";
import { boundClaimOf, claimKind, volumeKind } from "../../../model/state/claims/claims.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { hasRecord, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { withMetadata } from "../object.ts";
import type { Resource, View } from "../resource.ts";
import { classNameOf, formatAccessModes, formatPhase, toCapacity } from "./common.ts";
import { compileVolume, validateVolume } from "./compile-volume.ts";
import { renderProtectionAnnotations } from "./protection.ts";

export const persistentVolumeResource: Resource<IPersistentVolume> = {
  group: "",
  version: "v1",
  kind: volumeKind,
  plural: "persistentvolumes",
  shortNames: ["pv"],
  isNamespaced: false,
  columns: [
    nameColumn,
    { name: "Capacity", cell: ({ spec }) => spec?.capacity?.["storage"] ?? "" },
    { name: "Access Modes", cell: ({ spec }) => formatAccessModes(spec?.accessModes) },
    { name: "Reclaim Policy", cell: ({ spec }) => spec?.persistentVolumeReclaimPolicy ?? "" },
    { name: "Status", cell: formatPhase },
    {
      name: "Claim",
      cell: ({ spec }) =>
        spec?.claimRef ? `${spec.claimRef.namespace}/${spec.claimRef.name}` : "",
    },
    { name: "StorageClass", cell: (volume) => classNameOf(volume) ?? "" },
    {
      name: "VolumeAttributesClass",
      cell: ({ spec }) => spec?.volumeAttributesClassName ?? "<unset>",
    },
    { name: "Reason", cell: () => "" },
    ageColumn,
    { name: "VolumeMode", isWide: true, cell: ({ spec }) => spec?.volumeMode ?? "" },
  ],
  stored: {
    setDefaults(volume) {
      volume.spec = {
        persistentVolumeReclaimPolicy: "Retain",
        volumeMode: "Filesystem",
        ...volume.spec,
      };
      if (volume.spec.hostPath) volume.spec.hostPath.type ??= "";
    },
    validate: validateVolume,
    compile: (volume, context) => ({ record: compileVolume(volume, context) }),
    present,
    inputs: (stored, { state }) => [
      hasRecord(stored, "volume") && boundClaimOf(state, stored)?.uid,
    ],
  },
  redact(volume) {
    const csi = volume.spec?.csi;
    if (csi?.volumeAttributes === undefined) return volume;
    const spec = {
      ...volume.spec,
      csi: { ...csi, volumeAttributes: maskValues(csi.volumeAttributes) },
    };
    return withMetadata({ ...volume, spec }, { annotations: {} });
  },
};

function present(
  volume: IPersistentVolume,
  stored: StoredObject,
  { state }: View,
): IPersistentVolume {
  if (!hasRecord(stored, "volume")) return volume;
  const { claim } = stored.record;
  const claimRef = claim?.uid && { apiVersion: "v1", kind: claimKind, ...claim, uid: claim.uid };
  const annotations = volume.spec ? {} : renderProtectionAnnotations(stored.record);
  return {
    ...(Object.keys(annotations).length > 0 ? withMetadata(volume, { annotations }) : volume),
    apiVersion: "v1",
    kind: volumeKind,
    spec: { ...(volume.spec ?? renderProvisioned(stored.record)), ...(claimRef && { claimRef }) },
    status: { phase: boundClaimOf(state, stored) ? "Bound" : claimRef ? "Released" : "Available" },
  };
}

function renderProvisioned({
  bytes,
  accessModes,
  className,
  mount,
  deletesData,
}: RecordOf<"volume">): IPersistentVolume["spec"] {
  return {
    capacity: toCapacity(bytes),
    accessModes,
    storageClassName: className,
    persistentVolumeReclaimPolicy: deletesData ? "Delete" : "Retain",
    volumeMode: "Filesystem",
    csi: { driver: "skein", volumeHandle: mount.source },
  };
}
